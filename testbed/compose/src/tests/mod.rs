//! Tests through [`read`]. The process's environment has `SET=set`, an empty `EMPTY`, and `HOME`.

mod containers;
mod extends;
mod fuzz;
mod include;
mod refusals;
mod services;
mod syntax;
mod variables;

use std::fs;
use std::path::MAIN_SEPARATOR;

use crate::{MountSource, Problem, Project, Service, read};

type Outcome = Result<Project, Vec<Problem>>;

/// Uses most keys and forms.
const SHOP: &str = include_str!("shop.yaml");

fn variable(name: &str) -> Option<String> {
    match name {
        "SET" => Some("set".into()),
        "EMPTY" => Some(String::new()),
        "HOME" => Some("/home/me".into()),
        _ => None,
    }
}

/// Reads a text in a folder `_My.Shop` that holds these files.
fn read_beside(text: &str, files: &[(&str, &str)]) -> Outcome {
    let parent = tempfile::tempdir().unwrap();
    let folder = parent.path().join("_My.Shop");
    fs::create_dir(&folder).unwrap();
    for (name, content) in files {
        let path = folder.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }
    read(text, &folder, &variable)
}

/// A file whose service `app` has these lines.
fn file(lines: &str) -> String {
    format!("services:\n  app:\n    image: app\n    {}\n", lines.replace('\n', "\n    "))
}

fn project(text: &str) -> Project {
    read_beside(text, &[]).expect(text)
}

fn service(lines: &str) -> Service {
    project(&file(lines)).services.remove(0)
}

fn host_paths(service: &Service) -> Vec<String> {
    let paths = service.mounts.iter().filter_map(|mount| match &mount.value.source {
        MountSource::Host(path) => Some(path.to_str()?.replace(MAIN_SEPARATOR, "/")),
        _ => None,
    });
    paths.collect()
}

fn variables(service: &Service) -> String {
    Vec::from_iter(service.environment.iter().map(|(name, value)| format!("{name}={value}"))).join(" ")
}

fn warnings(project: &Project) -> Vec<&str> {
    project.warnings.iter().map(|warning| warning.message.as_str()).collect()
}

/// Asserts that there is one problem, with this phrase in its message or help.
#[track_caller]
fn only_problem(outcome: Outcome, phrase: &str) -> Problem {
    let mut problems = outcome.map(drop).expect_err(phrase);
    assert_eq!(problems.len(), 1, "{problems:?}");
    let problem = problems.remove(0);
    assert!(problem.message.contains(phrase) || problem.help.contains(phrase), "{problem:?}");
    problem
}
