//! `seedbed shelf` and its installer.

use std::fs::File;
use std::process::{Child, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use super::{TOY, User};
use crate::binaries::has;
use crate::interrupt::eventually;

const DATA: &str = "data-home/seedbed/shelf/toy/2.0/package/data";

impl User {
    fn start_installing(&self) -> Child {
        let log = File::create(self.0.0.join("log")).expect("the log should open");
        let mut command = self.command("shelf install toy --from own");
        command.stdout(Stdio::null()).stderr(log).spawn().expect("seedbed should start")
    }

    /// The fake stops halfway through the package, for as long as the file `hold` exists.
    fn start_and_hold(&self) -> Child {
        self.0.write("hold", "");
        let child = self.start_installing();
        eventually("the download starts", || self.0.0.join("started").exists().then_some(()));
        child
    }

    /// Starts another installer, and lets the fake go on once that waits.
    #[expect(clippy::disallowed_methods, reason = "no event shows that a process does nothing")]
    fn install_behind(&self) {
        let mut second = self.start_installing();
        eventually("the second waits", || self.0.read("log").contains("waiting for another").then_some(()));
        // An installer that only claims to wait needs some time to do harm.
        std::thread::sleep(Duration::from_millis(500));
        self.remove("hold");
        assert_eq!(exit_code(&mut second), Some(0));
        assert_eq!(self.0.read(DATA), "data of toy=2.0\n");
    }
}

fn exit_code(child: &mut Child) -> Option<i32> {
    child.wait().expect("the child should end").code()
}

#[test]
fn list_is_narrow_and_changes_nothing() {
    let Some(user) = User::new("list") else { return };
    let list = user.line("shelf").exits(0).out;
    has(&list, &["conda-forge no real/sqlite real/sqlite-features real/sqlite-writers"]);
    assert!(list.lines().all(|line| line.len() <= 80), "{list}");
    assert!(!user.0.0.join("data-home").exists());
}

#[test]
fn versions_are_installed_and_removed_apart() {
    let Some(user) = User::new("versions") else { return };
    has(&user.install("toy toy@1.0 toy@trixie").out, &["cluster.shelf=toy@1.0"]);
    has(&user.list(), &["toy 2.0 conda-forge yes real/toy 1.0 conda-forge yes trixie Debian yes"]);
    has(&user.0.read("calls"), &["toy-server.deb"]);
    user.line("shelf remove toy@1.0").exits(0);
    has(&user.list(), &["yes real/toy trixie"]);
    user.line("shelf remove toy").exits(0);
    assert!(!user.list().contains("yes"));
}

#[test]
fn mistakes_are_refused_before_any_download() {
    let Some(user) = User::new("mistakes") else { return };
    let error = |words: &str| user.line(&format!("shelf install {words}")).exits(2).err;
    has(&error("sqlite sqlit"), &["no system `sqlit`", "did you mean `sqlite`?"]);
    has(&error("sqlite@newest"), &["no version of conda-forge", "give a number"]);
    has(&error("bbolt@1.3"), &["no version of Debian", "such as bookworm"]);
    has(&error("toy --from nowhere"), &["nowhere has no file systems/"]);
    for bad in ["sqlite@", "sqlite@1/../..", "..", "sqlite@-x"] {
        has(&error(bad), &["NAME or NAME@VERSION"]);
    }
    user.0.write("own/systems/bad.toml", TOY.replace("programs", "program"));
    has(&error("bad --from own"), &["systems/bad.toml", "line 3", "`program`"]);
    user.remove("own/drivers/python/shelf_toy.py");
    has(&error("toy --from own"), &["shelf_toy.py: this driver is missing"]);
    assert_eq!(user.0.read("calls"), "");
}

#[test]
fn missing_tools_are_named_before_any_download() {
    let Some(user) = User::new("tools") else { return };
    let error = |system: &str| user.line(&format!("shelf install consul {system}")).exits(2).err;
    user.0.write("tools/pip.py", "raise ImportError");
    has(&error("lmdb"), &["needs `pip`", "python3-pip"]);
    for (tool, system, remedy) in [
        ("java", "zookeeper", "default-jre-headless"),
        ("cargo", "redb", "rustup"),
        ("apt-get", "bbolt", "Debian machine"),
        ("python3", "sqlite", "Python 3.10"),
        ("micromamba", "consul", "mamba or conda"),
    ] {
        user.remove(&format!("tools/{tool}"));
        has(&error(system), &[&format!("needs `{tool}`"), remedy]);
    }
    assert_eq!(user.0.read("calls"), "");
}

#[test]
fn failed_update_is_explained_and_does_not_count() {
    let Some(user) = User::new("failure") else { return };
    user.install("toy");
    user.0.write("own/systems/toy.toml", format!("{TOY}versions.'2.0'.version = '9.9'"));
    let failed = user.line("shelf install toy --from own").exits(2);
    has(&failed.err, &["micromamba has failed: nothing provides", "check the version"]);
    has(&user.list(), &["conda-forge no"]);
}

#[test]
fn ctrl_c_ends_the_tool_and_a_repeat_works() {
    let Some(user) = User::new("ctrl-c") else { return };
    let mut child = user.start_and_hold();
    kill_process(Pid::from_child(&child), Signal::INT).expect("the child should run");
    assert_eq!(exit_code(&mut child), Some(75));
    has(&user.0.read("log"), &["repeat the command"]);
    has(&user.list(), &["conda-forge no"]);
    let lock =
        File::open(user.0.0.join("data-home/seedbed/shelf/.work/lock")).expect("the lock should exist");
    eventually("the tool ends", || lock.try_lock().ok());
    drop(lock);
    user.remove("hold");
    user.install("toy");
    assert_eq!(user.0.read(DATA), "data of toy=2.0\n");
}

#[test]
fn repeat_after_a_kill_waits_for_the_orphaned_tool() {
    let Some(user) = User::new("kill") else { return };
    let mut child = user.start_and_hold();
    child.kill().expect("the child should run");
    assert_eq!(exit_code(&mut child), None);
    has(&user.list(), &["conda-forge no"]);
    user.install_behind();
}

#[test]
fn two_at_once_download_once() {
    let Some(user) = User::new("two") else { return };
    let mut first = user.start_and_hold();
    user.install_behind();
    assert_eq!(exit_code(&mut first), Some(0));
    assert_eq!(user.0.read("calls").lines().count(), 1);
}

#[test]
fn changed_drivers_are_noticed_and_need_no_download() {
    let Some(user) = User::new("outdated") else { return };
    let warnings = || user.run_in("project", "toy", "shelf-toy").exits(1).err;
    user.install("toy");
    user.0.write("own/drivers/python/words.py", "WORD = 'other driver'");
    has(&user.list(), &["conda-forge outdated"]);
    has(&warnings(), &["toy@2.0 is outdated", "`seedbed shelf install toy --from"]);
    user.install("toy");
    assert!(!warnings().contains("outdated"));
    has(&user.output_of("toy", "shelf-toy"), &["other driver"]);
    assert_eq!(user.0.read("calls").lines().count(), 1);
    user.0.write("own/systems/toy.toml", TOY.replace("2.0", "3.0"));
    has(&warnings(), &["toy@2.0 is outdated"]);
}

#[test]
fn needs_bring_programs_and_modules() {
    let Some(user) = User::new("needs") else { return };
    let needs = r#"
needs = [
    { registry = "conda-forge", name = "broker", version = "7", programs = ["broker"] },
    { registry = "pypi", name = "queue", version = "5", programs = ["tool"] },
    { registry = "pypi", name = "wire", version = "5" },
]
versions.old = { version = "1.0", needs = [{ registry = "pypi", name = "wire", version = "4" }] }"#;
    user.0.write("own/systems/toy.toml", format!("{TOY}{needs}"));
    user.0.write("own/drivers/python/shelf_toy.py", "import library\nprint('driver of', *library.WANTED)");
    user.install("toy@old");
    let output = user.output_of("toy@old", "sh -c 'echo $(toy; broker; tool; shelf-toy)'");
    has(&output, &["toy=1.0", "broker=7", "tool of queue==5 wire==4", "driver of queue==5 wire==4"]);
}

#[test]
fn debian_program_gets_its_own_loader_unless_glibc_suffices() {
    let Some(user) = User::new("loader") else { return };
    for (libraries, expected) in [
        ("libc.so.6 => /lib/libc.so.6", "Debian's toy"),
        ("libtoy.so.1 => /lib/libtoy.so.1", "the loader with --library-path"),
        ("toy: /lib/libc.so.6: version `GLIBC_2.99' not found", "the loader with --library-path"),
    ] {
        user.0.write("libraries", libraries);
        user.install("toy@trixie");
        has(&user.output_of("toy@trixie", "toy"), &[expected]);
        user.line("shelf remove toy").exits(0);
    }
}
