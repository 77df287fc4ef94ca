//! The same program must print the same results and error numbers on the real kernel and on ours.
//! The programs are in `kernel/`, and `kernel/show.py` has their rules.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::io::Write as _;
use std::net::{Ipv6Addr, TcpListener};
use std::process::Command;
use std::rc::Rc;

use seedbed_process::Exit;

use crate::lab::{Lab, PYTHON};

const HELPERS: &str = concat!(include_str!("kernel/call_numbers.py"), include_str!("kernel/show.py"));
const RING: &str = include_str!("kernel/ring_calls.py");
const MANUAL: &str = include_str!("../../../docs/reference/system-calls.md");

/// Declares a test for each script, with the least number of lines that it must print.
macro_rules! subjects {
    ($($test:ident: $file:literal, $least:literal;)*) => {
        const SUBJECTS: &[&str] = &[$(include_str!($file)),*];
        $(
            #[test]
            fn $test() {
                compare(&subject(include_str!($file)), $least);
            }
        )*
    };
}

subjects! {
    attributes_match_the_real_kernel: "kernel/attribute_calls.py", 80;
    descriptors_match_the_real_kernel: "kernel/descriptor_calls.py", 70;
    files_match_the_real_kernel: "kernel/file_calls.py", 70;
    machine_matches_the_real_kernel: "kernel/machine_calls.py", 60;
    memory_matches_the_real_kernel: "kernel/memory_calls.py", 50;
    messages_match_the_real_kernel: "kernel/message_calls.py", 30;
    paths_match_the_real_kernel: "kernel/path_calls.py", 80;
    processes_match_the_real_kernel: "kernel/process_calls.py", 40;
    signals_match_the_real_kernel: "kernel/signal_calls.py", 30;
    sockets_match_the_real_kernel: "kernel/socket_calls.py", 70;
    time_matches_the_real_kernel: "kernel/time_calls.py", 40;
    transfers_match_the_real_kernel: "kernel/transfer_calls.py", 40;
}

#[test]
fn io_uring_matches_the_real_kernel() {
    let probe = program("raw('io_uring_setup', 1, zeros(120))", &[]);
    // Containers often refuse it.
    if Command::new(PYTHON).args(["-c", &probe]).output().is_ok_and(|output| output.status.success()) {
        compare(&subject(RING), 20);
    } else {
        let _ = writeln!(std::io::stderr(), "skipped: the real kernel refuses io_uring");
    }
}

#[test]
fn random_file_calls_match_the_real_kernel() {
    compare(&program(include_str!("kernel/random_calls.py"), &["1", "40"]), 40 * 150);
}

#[test]
fn scripts_make_every_emulated_call() {
    let mut missing = emulated_calls();
    // aarch64 lacks the older calls.
    missing.retain(|name| name.parse::<syscalls::Sysno>().is_ok());
    assert!(missing.len() > 100, "the manual should list the emulated calls: {missing:?}");
    for script in SUBJECTS.iter().chain([&RING]) {
        let Some(lab) = Lab::new(1) else { return };
        let made = Rc::new(RefCell::new(BTreeSet::<String>::new()));
        let sink = Rc::clone(&made);
        lab.world.set_trace(Box::new(move |line| sink.borrow_mut().extend(called(line).map(str::to_owned))));
        lab.run(&subject(script));
        missing.retain(|name| !made.borrow().contains(*name));
    }
    assert!(missing.is_empty(), "no script in tests/kernel makes these calls: {missing:?}");
}

/// The names in the manual's table of emulated calls.
fn emulated_calls() -> BTreeSet<&'static str> {
    let section = MANUAL.lines().skip_while(|line| *line != "## Emulated").skip(1);
    let rows = section.take_while(|line| !line.starts_with("## ")).filter(|line| line.starts_with('|'));
    let quoted = rows.flat_map(|row| row.split('`').skip(1).step_by(2));
    // A row may also quote a flag.
    quoted.filter(|word| word.starts_with(|first: char| first.is_ascii_lowercase())).collect()
}

/// The name in a line of a trace such as `[pid 2] openat(…) = 3`.
fn called(line: &str) -> Option<&str> {
    let (_, process) = line.split_once("[pid ")?;
    let (_, call) = process.split_once("] ")?;
    Some(call.split_once('(')?.0)
}

fn subject(script: &str) -> String {
    let has_ipv6 = TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).is_ok();
    program(script, if has_ipv6 { &[] } else { &["no-ipv6"] })
}

/// One text for `python3 -c`, so that the script's user need not be able to read the repository.
fn program(script: &str, arguments: &[&str]) -> String {
    let text = format!("{HELPERS}\nsys.argv += {arguments:?}\n{script}");
    let is_import =
        |line: &str| line.starts_with("from show import ") || line.starts_with("from call_numbers import ");
    text.split_inclusive('\n').filter(|line| !is_import(line)).collect()
}

fn compare(program: &str, least_lines: usize) {
    let Some(lab) = Lab::new(1) else { return };
    let folder = tempfile::tempdir().expect("the folder should be created");
    let native = Command::new(PYTHON)
        .args(["-u", "-c", program])
        .current_dir(&folder)
        .output()
        .expect("Python should start");
    assert!(native.status.success(), "{}", String::from_utf8_lossy(&native.stderr));
    let native = String::from_utf8_lossy(&native.stdout);
    let supervised = lab.run(program);
    // After a missing line all the others differ too.
    let pairs = native.lines().zip(&supervised.lines);
    let different = Vec::from_iter(pairs.filter(|(real, ours)| real != ours).take(30));
    assert!(different.is_empty(), "the real kernel's line comes first: {different:#?}");
    assert_eq!(
        (supervised.lines.len(), supervised.exit),
        (native.lines().count(), Some(Exit::Status(0))),
        "the last line is {:?}",
        supervised.lines.last()
    );
    assert!(supervised.lines.len() >= least_lines, "the script should print a line for each case");
}
