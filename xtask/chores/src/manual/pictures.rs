//! `cargo xtask picture`: the manual's pictures of reports.

use std::path::Path;
use std::process::Command;
use std::{env, fs, io};

use super::session::ShellSession;
use crate::process::output;
use crate::release::build;

/// Makes the pictures with the browser that `CHROMIUM` names, or with `chromium`.
pub(crate) fn run(root: &Path) -> io::Result<bool> {
    let root = root.canonicalize()?;
    let mut session = ShellSession::new(&build(&root)?, root.join("target/manual"))?;

    session.save("stale-read.json", &fs::read_to_string(root.join("replays/read-without-quorum.json"))?)?;
    session.output("seedbed replay stale-read.json --report run.html   # exits with 1")?;
    photograph(&session.folder().join("run.html"), 1, &root.join("docs/report.png"))?;

    session.output("seedbed new lock --from examples/paused-lock")?;
    session.output("seedbed test lock/scenario.toml --seed 0 --max-failures 1   # exits with 1")?;
    // The first chapter lists the findings.
    photograph(&session.folder().join("runs/report.html"), 2, &root.join("docs/test.png"))?;
    Ok(true)
}

fn photograph(page: &Path, chapter: usize, picture: &Path) -> io::Result<()> {
    let mut browser = Command::new(env::var_os("CHROMIUM").unwrap_or_else(|| "chromium".into()));
    browser.args([
        "--headless",
        "--disable-gpu",
        "--disable-background-networking",
        "--disable-component-update",
        "--hide-scrollbars",
    ]);
    browser.args(["--window-size=1400,1070", "--log-level=3", "--virtual-time-budget=5000"]);
    // Chromium refuses to run as root with its sandbox enabled.
    if output(Command::new("id").arg("-u")).is_ok_and(|user| user == "0") {
        browser.arg("--no-sandbox");
    }
    browser.arg(format!("--screenshot={}", picture.display()));
    output(browser.arg(format!("file://{}#{chapter}", page.display())))?;
    println!("{}", picture.display());
    Ok(())
}
