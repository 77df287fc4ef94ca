//! The starter crates of `seedbed new`. The tests of the crate `seedbed` compile and run their sources.

use std::fs;
use std::path::Path;

use crate::command::TestDir;

const CHECKOUT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

#[test]
fn crate_name_replaces_the_template_name() {
    let dir = TestDir::new("crates");
    for (kind, token) in
        [("--program", "one-value"), ("--protocol", "short-raft"), ("--workload", "ticket-office")]
    {
        let name = format!("my{kind}");
        let output = dir.run(&["new", &name, kind]).exits(0).out;
        assert!(output.starts_with(&format!("wrote {name}; run its test with\n  cd {name} && cargo test\n")));
        let manifest = dir.read(&format!("{name}/Cargo.toml"));
        assert!(manifest.contains(&format!("name = \"{name}\"")), "{manifest}");
        let parsed: toml::Value = toml::from_str(&manifest).expect("the manifest should be TOML");
        let path = parsed["dependencies"]["seedbed"]["path"].as_str();
        let path = path.expect("the manifest should depend on the checkout");
        assert!(Path::new(path).join("src/trial.rs").is_file(), "{path}");
        assert!(manifest.contains("required-features = [\"cli\"]"), "{manifest}");
        assert_eq!(manifest.contains("features = [\"built-in\"]"), kind == "--protocol", "{manifest}");
        assert_eq!(manifest.contains("\nserde = "), kind == "--protocol", "{manifest}");
        assert!(dir.read(&format!("{name}/scenario.toml")).contains(&name));
        for file in ["README.md", "scenario.toml", "src/lib.rs", "src/main.rs"] {
            let text = dir.read(&format!("{name}/{file}"));
            assert!(!text.contains(token) && !text.contains(&token.replace('-', "_")), "{file}:\n{text}");
        }
    }
}

#[test]
fn error_for_an_unknown_program_suggests_using_your_own_binary() {
    let dir = TestDir::new("elsewhere");
    dir.run(&["new", "mine", "--program"]).exits(0);
    let refused = dir.run(&["run", "mine/scenario.toml"]).exits(2).err;
    assert!(
        refused.contains("your own crate, use its binary: cargo run --features cli -- run SCENARIO"),
        "{refused}"
    );
}

#[test]
fn new_command_refuses_existing_folders_and_invalid_arguments() {
    let dir = TestDir::new("refused");
    fs::create_dir(dir.0.join("mine")).expect("creating a folder should succeed");
    let refused = |args: &[&str]| dir.run(&[&["new"], args].concat()).exits(2).err;
    assert_eq!(
        refused(&["mine", "--program"]),
        "error: mine: it already exists\n  help: nothing was written; choose another name\n"
    );
    assert_eq!(fs::read_dir(dir.0.join("mine")).expect("the folder should still exist").count(), 0);
    assert_eq!(
        refused(&["of/2nd try", "--program"]),
        "error: of/2nd try: a crate name may contain letters, digits, `-` and `_`, but no ` `\n  \
         help: choose another name: my-2nd-try\n"
    );
    assert!(refused(&["raft", "--protocol"]).contains("choose another name: my-raft"));
    assert!(refused(&["--workload"]).contains("choose another name: my-service"));
    assert!(refused(&["x", "--program", "--protocol"]).contains("cannot be used with"));
    assert!(refused(&["x", "--program", "--from", "template"]).contains("cannot be used with"));
    assert!(refused(&["x", "--seedbed", CHECKOUT]).contains("--program"));
    assert!(
        refused(&["x", "--program", "--seedbed", "mine"]).starts_with("error: mine: the crate `seedbed` is")
    );
    assert!(!dir.0.join("x").exists() && !dir.0.join("of").exists());
}

#[test]
fn new_crate_in_a_workspace_prints_the_profile_that_it_cannot_have() {
    let dir = TestDir::new("new-in-workspace");
    dir.write("Cargo.toml", "[workspace]\n");
    let printed = dir.line("new mine --program").exits(0).out;
    assert!(
        printed.contains("[profile.dev]") && !dir.read("mine/Cargo.toml").contains("[profile"),
        "{printed}"
    );
}

#[test]
fn new_crate_can_depend_on_seedbed_by_path_or_git_url() {
    let dir = TestDir::new("sources");
    let manifest = |name: &str, source: &str| {
        dir.run(&["new", name, "--program", "--seedbed", source]).exits(0);
        dir.read(&format!("{name}/Cargo.toml"))
    };
    assert!(manifest("near", CHECKOUT).contains("/../seedbed\", default-features = false }"));
    let url = "https://example.org/seedbed.git";
    assert!(
        manifest("far", url).contains(&format!("seedbed = {{ git = \"{url}\", default-features = false }}"))
    );
}
