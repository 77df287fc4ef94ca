//! A program's output is quoted as it was printed.

use super::scenario;
use crate::binaries::has;
use crate::browser::Browser;

/// Seedbed's own sentences would call the node `db-1`, and round the time.
const LINE: &str = "stored key n1 at 1.234567890s";

#[test]
fn output_is_quoted_exactly_in_the_terminal_in_json_and_in_the_report() {
    let command = format!("sh -c 'sleep 1; echo {LINE}; sleep 99'");
    let keys = format!("cluster.output.fail = 'stored'\n[service.db]\ncommand = \"{command}\"");
    let Some(dir) = scenario("quotes", &keys) else { return };
    let message = format!("db-1 printed: {LINE}");

    let run = dir.line("run s.toml --report page.html").exits(1).out;
    has(&run, &[&message, &format!("the last output of db-1: {LINE}")]);
    let sweep = dir.line("sweep s.toml --seeds 0..1 --jobs 1").exits(1).out;
    has(&sweep, &[&message]);
    let replay =
        sweep.split_whitespace().find(|word| word.ends_with(".json")).expect("a replay should be saved");
    let story = dir.line(&format!("play {replay} --allow-commands")).exits(1).out;
    has(&story, &[&message]);
    assert!(!story.contains("key db-1"), "{story}");

    let json = dir.line("run s.toml --json").exits(1).json();
    let finding = &json["report"]["verdict"]["violation"];
    assert_eq!(finding["message"], message);
    assert_eq!(finding["evidence"][1], format!("  {LINE}"));

    let Some(mut browser) = Browser::start() else { return };
    browser.open(&dir.0.join("page.html"));
    for part in ["#reason", "#story", "#output"] {
        browser.shows(part, LINE);
    }
    let page = browser.eval("document.body.innerText").to_string();
    assert_eq!(page.matches("stored key").count(), page.matches(LINE).count(), "{page}");
}
