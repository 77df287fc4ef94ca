//! A folder of test commands. Their names say when they run, as in Antithesis's manual ("Test commands").

use std::cell::Cell;
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use bundle::Host;
use futures::future::{join, join_all};
use process::Command;
use program::Node;
use rand::seq::IndexedRandom;

use super::step::Step;
use super::{Session, templates};
use crate::nodes::deployment::Deployment;
use harness::report::PropertyKind;
use harness::spec::TestSpec;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// One of them runs before the load.
    First,
    /// It runs again and again, beside other parallel drivers.
    ParallelDriver,
    /// It runs again and again, beside no other driver.
    SerialDriver,
    /// It is the only driver of its run, and runs once.
    SingletonDriver,
    /// It runs again and again, beside any driver.
    Anytime,
    /// It runs after the load. The other commands may have been killed.
    Eventually,
    /// It runs after the load, if the other commands have ended by themselves.
    Finally,
}

const PREFIXES: [(&str, Role); 7] = [
    ("first_", Role::First),
    ("parallel_driver_", Role::ParallelDriver),
    ("serial_driver_", Role::SerialDriver),
    ("singleton_driver_", Role::SingletonDriver),
    ("anytime_", Role::Anytime),
    ("eventually_", Role::Eventually),
    ("finally_", Role::Finally),
];
const DRIVERS: [Role; 3] = [Role::ParallelDriver, Role::SerialDriver, Role::SingletonDriver];

impl Role {
    pub(super) fn of(name: &str) -> Option<Self> {
        PREFIXES.iter().find(|(prefix, _)| name.starts_with(prefix)).map(|(_, role)| *role)
    }

    fn is_of_load(self) -> bool {
        DRIVERS.contains(&self) || self == Self::Anytime
    }
}

/// A folder that holds no test.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FolderError {
    #[error("the folder {0} cannot be read: {1}")]
    Unreadable(PathBuf, io::Error),
    #[error("{0} is not executable; run chmod +x on it")]
    NotExecutable(PathBuf),
    #[error(
        "no file in {0} has a name that starts with parallel_driver_, serial_driver_, singleton_driver_ or anytime_"
    )]
    NoDriver(PathBuf),
    #[error("no service holds the template `{}`; known: {}", .0, .1.join(", "))]
    NoTemplate(String, Vec<String>),
}

/// The names of a folder's commands, in order. Other files are helpers.
fn list(host: &Host, folder: &Path) -> Result<Vec<(Role, String)>, FolderError> {
    let unreadable = |error| FolderError::Unreadable(folder.to_owned(), error);
    let mut commands = Vec::new();
    for (name, _) in host.resolve(folder).and_then(|folder| host.list(&folder)).map_err(unreadable)? {
        let path = folder.join(&name);
        let name = name.to_string_lossy().into_owned();
        let Some(role) = Role::of(&name) else { continue };
        if !host.is_file(&path) {
            continue;
        }
        if !host.is_program(&path) {
            return Err(FolderError::NotExecutable(path));
        }
        commands.push((role, name));
    }
    commands.sort_by(|(_, one), (_, other)| one.cmp(other));
    if !commands.iter().any(|(role, _)| role.is_of_load()) {
        return Err(FolderError::NoDriver(folder.to_owned()));
    }
    Ok(commands)
}

/// Checks a folder of test commands.
///
/// # Errors
/// Why it holds no test.
pub fn check_test_folder(folder: &Path) -> Result<(), String> {
    list(&Host::default(), folder).map(drop).map_err(|error| error.to_string())
}

#[derive(Default)]
pub(super) struct Folder(pub(super) Vec<(Role, Step)>);

impl Folder {
    pub(super) fn of_run(deployment: &Rc<Deployment>, test: &TestSpec) -> Result<Self, FolderError> {
        if deployment.expander.commands.has_templates() {
            return templates::draw(deployment, test.template.as_ref());
        }
        let Some(folder) = &test.folder else { return Ok(Self::default()) };
        let expander = &deployment.expander;
        let folder = expander.project.guest_path(folder);
        let step = |(role, name): (Role, String)| {
            let command = Command::new(format!("{folder}/{name}"), [""; 0]);
            (role, Step::of_file(&name, expander.equipped(command, test.node), test.node))
        };
        Ok(Self(
            list(&expander.commands.host, &expander.project.host_path(&folder))?
                .into_iter()
                .map(step)
                .collect(),
        ))
    }

    pub(super) fn has_load(&self) -> bool {
        self.0.iter().any(|(role, _)| role.is_of_load())
    }

    /// Each command must succeed in some run of a sweep.
    pub(super) fn declare(&self, deployment: &Deployment) {
        for (_, step) in &self.0 {
            deployment.assertions.properties.borrow_mut().declare(&step.property(), PropertyKind::Always);
        }
    }

    pub(super) fn steps(&self, wanted: Role) -> impl Iterator<Item = &Step> {
        self.0.iter().filter(move |(role, _)| *role == wanted).map(|(_, step)| step)
    }

    fn draw_with_role(&self, roles: &[Role]) -> Option<&(Role, Step)> {
        let fitting = Vec::from_iter(self.0.iter().filter(|(role, _)| roles.contains(role)));
        fitting.choose(&mut Node::current().rng()).copied()
    }

    pub(super) fn draw(&self, roles: &[Role]) -> Option<&Step> {
        self.draw_with_role(roles).map(|(_, step)| step)
    }
}

/// The drivers that run now.
#[derive(Default)]
struct Drivers {
    running: Cell<u16>,
    /// Whether a serial driver runs, or waits for the others to end.
    is_reserved: Cell<bool>,
    /// Whether the singleton has ended.
    is_over: Cell<bool>,
}

impl Session<'_> {
    /// Runs the folder's commands during the load.
    pub(super) async fn drive(&self) {
        let drivers = &Drivers::default();
        let driving = async {
            if let Some((Role::SingletonDriver, step)) = self.suite.folder().draw_with_role(&DRIVERS) {
                self.run(step, 1).await;
                drivers.is_over.set(true);
            } else {
                join_all((1..=self.suite.spec.copies).map(|copy| self.keep_driving(copy, drivers))).await;
            }
        };
        join(driving, self.keep_checking(drivers)).await;
    }

    async fn keep_driving(&self, copy: u16, drivers: &Drivers) {
        let suite = self.suite;
        while let Some((role, step)) =
            suite.folder().draw_with_role(&[Role::ParallelDriver, Role::SerialDriver])
        {
            suite.deployment.lifecycle.until(|| !drivers.is_reserved.get()).await;
            if *role == Role::SerialDriver {
                drivers.is_reserved.set(true);
                suite.deployment.lifecycle.until(|| drivers.running.get() == 0).await;
            }
            let is_loading = suite.is_loading();
            if is_loading {
                drivers.running.update(|count| count + 1);
                self.run(&step.as_copy(copy), copy.into()).await;
                drivers.running.update(|count| count - 1);
            }
            if *role == Role::SerialDriver {
                drivers.is_reserved.set(false);
            }
            suite.deployment.lifecycle.announce();
            if !is_loading {
                return;
            }
            suite.pause().await;
        }
    }

    async fn keep_checking(&self, drivers: &Drivers) {
        while let Some(step) = self.suite.folder().draw(&[Role::Anytime]) {
            self.suite.pause().await;
            if drivers.is_over.get() || !self.suite.is_loading() {
                return;
            }
            self.run(step, 0).await;
        }
    }
}
