//! Stories in the terminal, exports and log lines.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use serde_json::Value;

use crate::command::{CommandOutput, ROOT, TestDir};

pub(crate) const EXPLORE: &str =
    "explore raft --writes 0 --epochs 1 --bug vote-not-durable --options {pre-vote=false} -o found.json";

#[test]
fn play_command_explains_a_bug_from_a_replay_a_script_or_a_counterexample() {
    let dir = TestDir::new("play");
    dir.line(EXPLORE).exits(1);
    for file in
        ["@replays/vote-not-durable.json", "@protocols/testscripts/raft/vote_not_durable_bug", "found.json"]
    {
        let story = dir.line_within(60, &format!("play {file}")).exits(1).out;
        // A path is one word, and stays whole.
        assert!(story.lines().all(|line| line.chars().count() <= 60 || !line.contains(' ')), "{story}");
        let story = story.split_whitespace().collect::<Vec<_>>().join(" ");
        for part in [
            "before its write is durable",
            "has forgotten term e1",
            "n1 leader e1",
            "violation one-leader-per-term",
        ] {
            assert!(story.contains(part), "{file} lacks `{part}`: {story}");
        }
    }
}

#[test]
fn play_command_runs_a_script_with_and_without_a_planted_bug() {
    let dir = TestDir::new("play-bug");
    let script = "play @protocols/testscripts/raft/vote_survives_restart";
    assert!(!dir.line(script).exits(0).out.contains("suspicious"));
    assert!(dir.line(&format!("{script} --bug vote-not-durable")).exits(4).out.contains("Not as written"));
    let manual = fs::read_to_string(format!("{ROOT}docs/reference/scripts.md"))
        .expect("docs/reference/scripts.md should be readable");
    let example = format!(
        "\u{feff}{}",
        manual
            .split("```")
            .find_map(|block| block.strip_prefix("text file=votes"))
            .expect("docs/reference/scripts.md should contain the `votes` example")
    )
    .replace('\n', "\u{a0}\r\n");
    fs::write(dir.0.join("mine"), Vec::from_iter(example.encode_utf16().flat_map(u16::to_le_bytes)))
        .expect("the test file should be writable");
    dir.line("play mine --protocol raft").exits(1);
}

#[test]
fn invalid_scripts_and_invalid_output_flags_are_rejected() {
    let dir = TestDir::new("views-refused");
    let refuses = |line: &str, why: &str| {
        let CommandOutput { out, err, .. } = dir.line(line).exits(2);
        assert!(err.contains(why) && out.is_empty(), "{line}: {out}{err}");
    };
    for (script, why) in [
        ("", "it has no commands"),
        ("campaign 1", "line 1: there is no cluster yet"),
        ("cluster nodes=60000", "from 1 to 64"),
        ("cluster nodes=3\ncampaign 0", "line 2: `0` is no node"),
        ("cluster nodes=3\nheartbeat 1", "is not armed"),
        ("cluster nodes=3\ncrash 1\nread 1", "line 3: n1 is down"),
        ("cluster nodes=3\ncampain 1", "(campaign, "),
    ] {
        fs::write(dir.0.join("mine"), script).expect("the test file should be writable");
        refuses("play mine --protocol raft", why);
    }
    refuses("play mine", "give --protocol");
    refuses("play small.toml", "it is a scenario");
    refuses("run small.toml --report small.toml", "ends in .html");
    refuses("run small.toml --report small.toml/page.html", "small.toml/page.html: ");
    refuses("run small.toml --perfetto ./small.toml", "its own input");
    refuses("run small.toml --log raft=loud", "raft=debug");
    refuses("replay @replays/hole-skipped.json @replays/ballot-reused.json --shiviz log", "one run");
}

#[test]
fn enabling_logging_prints_matching_lines_and_does_not_change_the_run() {
    let dir = TestDir::new("log");
    let plain = dir.line("run small.toml --trace plain").exits(0);
    let logged = dir.line("run small.toml --trace logged --log debug").exits(0);
    assert_eq!(plain.field("digest"), logged.field("digest"));
    let trace = dir.read("logged");
    let (lines, others): (Vec<&str>, Vec<&str>) = trace.lines().partition(|line| line.contains("s log n"));
    assert!(others.into_iter().eq(dir.read("plain").lines()));
    assert!(lines.iter().any(|line| line.contains("INFO lsm: opens")));
    let filtered = dir.line("run small.toml --log raft=info").exits(0).err;
    assert!(filtered.contains(" e1 INFO raft: wins the election"), "{filtered}");
    assert!(filtered.lines().eq(lines.into_iter().filter(|line| line.contains("INFO raft"))));
    assert!(dir.line("run small.toml --log rafft").exits(0).err.contains("matched no line"));
}

#[test]
fn exported_traces_are_well_formed_and_agree_with_the_run_report() {
    let dir = TestDir::new("exports");
    let line = "run small.toml --set net.loss=0.05 --perfetto trace.json --shiviz shiviz.log --measures measures.csv --json";
    let report = dir.line(line).exits(0).json()["report"].take();

    let trace: Value =
        serde_json::from_str(&dir.read("trace.json")).expect("the Perfetto trace should be JSON");
    let events = trace["traceEvents"].as_array().expect("`traceEvents` should be an array");
    let flows = |end| {
        BTreeSet::from_iter(
            events.iter().filter(|event| event[end] == true).map(|event| event["bind_id"].as_str()),
        )
    };
    assert!(flows("flow_out") == flows("flow_in"), "every Perfetto flow should have a start and an end");
    assert_eq!(report["world"]["messages_delivered"], flows("flow_in").len());

    let measures = dir.read("measures.csv");
    let answered =
        measures.lines().skip(1).filter_map(|record| record.split(',').nth(2)?.parse::<u64>().ok());
    assert_eq!(report["operations"]["answered"], answered.sum::<u64>());

    assert_eq!(shiviz_hosts(&dir.read("shiviz.log")), 5);
}

/// Checks the settings and the clocks of a log for ShiViz, and returns the number of its hosts.
fn shiviz_hosts(file: &str) -> usize {
    let log = file.strip_prefix("(?<event>.*)\\n(?<host>\\S*) (?<clock>{.*})\n\n");
    let log = log.expect("the first two lines should hold the settings");
    // Each event increments its host's vector clock. A receive also merges the clock of the matching send.
    let mut clocks: BTreeMap<&str, Vec<BTreeMap<&str, usize>>> = BTreeMap::new();
    for [event, stamp] in Vec::from_iter(log.lines()).as_chunks().0 {
        let (host, clock) = stamp
            .split_once(' ')
            .expect("a ShiViz timestamp line should hold a host name and a vector clock");
        let clock: BTreeMap<&str, usize> =
            serde_json::from_str(clock).expect("the vector clock should be JSON");
        let mut expected = clocks.get(host).and_then(|own| own.last()).cloned().unwrap_or_default();
        *expected.entry(host).or_default() += 1;
        if let Some((_, sender)) = event.rsplit_once("` from ")
            && !sender.ends_with("before this log begins")
        {
            for (other, time) in &clocks[sender][clock[sender] - 1] {
                expected.entry(other).and_modify(|known| *known = *time.max(known)).or_insert(*time);
            }
        }
        assert_eq!(clock, expected, "{event}");
        clocks.entry(host).or_default().push(clock);
    }
    clocks.len()
}

#[test]
fn shiviz_log_of_a_long_run_is_cut_to_the_events_around_the_failure() {
    let dir = TestDir::new("shiviz");
    let whole = dir.line("replay @replays/read-without-quorum.json --shiviz log").exits(1);
    assert!(!whole.err.contains("--shiviz") && shiviz_hosts(&dir.read("log")) > 3, "{}", whole.err);

    let line = "run kv/one-partition --bug read-without-quorum --seed 16 --set check.stop-at-first=false";
    let ran = dir.line(&format!("{line} --shiviz log")).exits(1);
    assert!(ran.err.contains("5 000 events around the failure"), "{}", ran.err);
    let log = dir.read("log");
    assert!(log.lines().count() == 2 + 2 * 5000 && shiviz_hosts(&log) > 3);
    let failure = log.lines().nth(2 + 2 * 4499).expect("the log should be long");
    assert!(failure.contains(" gets ") && failure.contains("` for `get"), "{failure}");

    // Many hosts make the clocks long.
    let ran = dir.line("run small.toml --set cluster.clients=60 --shiviz log").exits(0);
    let log = dir.read("log");
    assert!(ran.err.contains("events at the end") && log.len() <= 1_000_000, "{}", ran.err);
    assert!(log.lines().count() < 2 * 5000 && shiviz_hosts(&log) > 30);
}
