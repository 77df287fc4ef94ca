//! Feeds each parser mutations of valid input. It must accept or refuse them, and never panic or overflow its stack.
//!
//! The seeds are fixed. With `SEEDBED_FUZZ_SECONDS=600`, each test goes on with further seeds for that long. The latest
//! input is in `target/tmp/fuzz-NAME/input`, so it outlives an abort.

#![expect(clippy::disallowed_types, reason = "the clock only ends a long run, and decides no result")]

use std::path::Path;
use std::time::{Duration, Instant};
use std::{env, fs};

use script::{Protocol, Setting, Stopped};
use testbed::limits::check_nesting;
use testbed::measure::Claim;
use testbed::plan::Predicate;
use testbed::replay::ReplayFile;
use testbed::scenario::{Scenario, Seeds};
use testbed::show::Filter;
use testbed::sweep::RunRecord;
use testbed::sweep::saved::shards::ShardedSweep;
use testbed::units;

use crate::command::{ROOT, SCENARIO, TestDir};

/// Pieces of syntax, separated by spaces.
const TOKENS: &str = "( ) [ ] { } {a= {\"a\": a. ! && || , . .. = : / @ # \" ' \"\"\" \\ \n - + é \u{feff} \0 \
    null true \"\" [] {} 0s 1ns 1000000h n0 n9 *";
const NUMBERS: &str = "0 0 1 2 3 7 -1 0.5 255 1000 65535 65536 4294967296 1000000000000 18446744073709551615 1e308 1e-320 nan inf";

/// SplitMix64.
struct Mutator(u64);

impl Mutator {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) % bound as u64) as usize
    }

    fn word(&mut self, words: &'static str) -> &'static str {
        let words = Vec::from_iter(words.split(' '));
        words[self.below(words.len())]
    }

    fn piece<'a>(&mut self, text: &'a str) -> &'a str {
        let rest = &text[text.floor_char_boundary(self.below(text.len() + 1))..];
        &rest[..rest.floor_char_boundary(self.below(40))]
    }

    fn mutate(&mut self, text: &mut String, other: &str) {
        let (at, token) = (text.floor_char_boundary(self.below(text.len() + 1)), self.word(TOKENS));
        match self.below(10) {
            0 => text.insert_str(at, token),
            1 => text.insert_str(at, self.piece(other)),
            2 => text.insert_str(at, &token.repeat(1 << self.below(15))),
            3 => text.insert_str(at, &self.piece(other).repeat(1 << self.below(9))),
            4 => drop(text.drain(at..text.floor_char_boundary(at + self.below(12)))),
            // Replacing a whole number often keeps the syntax valid, and so reaches the checks after the parser.
            _ => {
                let start = text[at..].find(|c: char| c.is_ascii_digit()).map_or(at, |skipped| at + skipped);
                let digits = text[start..].bytes().take_while(u8::is_ascii_digit).count();
                text.replace_range(start..start + digits, self.word(NUMBERS));
            }
        }
    }
}

/// Calls `parse` with each input and with a file that holds it. `parse` returns whether the input was accepted.
fn fuzz(name: &str, rounds: u64, samples: &[&str], parse: &dyn Fn(&str, &Path) -> bool) {
    let seconds = env::var("SEEDBED_FUZZ_SECONDS").map_or(Ok(0), |seconds| seconds.parse());
    let time = Duration::from_secs(seconds.expect("SEEDBED_FUZZ_SECONDS should be a whole number"));
    let (file, start) = (TestDir::new(&format!("fuzz-{name}")).0.join("input"), Instant::now());
    let accepts = |text: &str| {
        fs::write(&file, text).expect("the input should be writable");
        parse(text, &file)
    };
    samples.iter().for_each(|sample| assert!(accepts(sample), "the sample should be valid: {sample}"));
    let (mut seed, mut accepted) = (0, 0);
    while seed < rounds || start.elapsed() < time {
        let mut mutator = Mutator(seed);
        let mut text = samples[mutator.below(samples.len())].to_owned();
        for _ in 0..[1, 1, 2, 4][mutator.below(4)] {
            let other = samples[mutator.below(samples.len())];
            mutator.mutate(&mut text, other);
        }
        accepted += u64::from(accepts(&text));
        seed += 1;
    }
    println!("{name}: {accepted} of {seed} inputs were accepted");
    assert!(accepted < seed, "some mutation should be invalid");
}

fn read(path: &str) -> String {
    fs::read_to_string(format!("{ROOT}{path}")).expect(path)
}

#[test]
fn conditions() {
    let samples =
        ["leader-elected && !(term < 3)", "(role != leader || last >= 9) && node == n1 || leader == none"];
    fuzz("conditions", 1000, &samples, &|text, _| {
        let Ok(condition) = text.parse::<Predicate>() else { return false };
        assert_eq!(condition.to_string().parse(), Ok(condition));
        true
    });
}

#[test]
fn expectations() {
    fuzz("expectations", 500, &["answered == 0", "peer-messages / answered <= 12.5"], &|text, _| {
        let Ok(claim) = text.parse::<Claim>() else { return false };
        assert_eq!(claim.to_string().parse::<Claim>().map(String::from), Ok(claim.to_string()));
        true
    });
}

#[test]
fn seeds() {
    fuzz("seeds", 500, &["0..1000", "7", "5..", "1,3..9,20", "500@salt", "3..6@salt"], &|text, _| {
        let Ok(seeds) = text.parse::<Seeds>() else { return false };
        assert_eq!(seeds.to_string().parse::<Seeds>().ok().map(|again| again.len()), Some(seeds.len()));
        true
    });
}

#[test]
fn quantities() {
    fuzz("quantities", 500, &["1.5s", "250ms", "64KiB", "1_000B", "100Mbit"], &|text, _| {
        units::parse_duration(text).is_ok()
            | units::parse_bytes(text).is_ok()
            | units::parse_bit_rate(text).is_ok()
    });
}

#[test]
fn log_filters() {
    fuzz("log-filters", 500, &["debug", "raft=debug,lsm=3", "raft[{term}]=info"], &|text, _| {
        text.parse::<Filter>().is_ok()
    });
}

/// It has draws, options, targets, a fault's parameters, a condition, a swarm and a row.
const RICH: &str = r#"name = "rich"
budget.time = "5s"
net.loss = { min = 0, max = 0.2 }
swarm = { every = "2s" }
[cluster]
nodes = { one_of = [3, 5] }
options = { raft = { max-inflight = { min = 1, max = 9 } } }
[[workload]]
rate = 10
keys = 4
mix = { put = 1, get = 2 }
[[fault]]
name = "cut"
kind = "partition"
at = "1s"
for = { min = "100ms", max = "1s" }
groups = [["n1", "@leader"], ["*"]]
[[fault]]
name = "rot"
kind = "bit-rot"
when = "leader-elected && term >= 2"
at-most = 2
sectors = 3
[[row]]
name = "lossy"
set = { "net.loss" = 0.5, fault.cut.at = "2s" }
expect = [{ name = "busy", that = "answered > 0", from = "1s", until = "4s" }]
"#;

fn is_scenario(text: &str, set: &[String]) -> bool {
    // Rendering an error slices the text by its spans.
    Scenario::parse_all("input", text, set).map_err(|error| error.to_string()).is_ok()
}

#[test]
fn scenarios() {
    fuzz("scenarios", 300, &[SCENARIO, RICH], &|text, _| is_scenario(text, &[]));
}

#[test]
fn overrides() {
    let samples = [
        "net.loss=0.1",
        "cluster={ nodes = 3, clients = 2 }",
        "cluster.options.raft={ max-inflight = { one_of = [1, 2] } }",
        "fault.cut.groups=[[\"n2\"], [\"@follower\", \"n1\"]]",
        "fault.rot.sectors={ min = 1, max = 4 }",
        "workload.kv-1.value-size=16B",
    ];
    fuzz("overrides", 200, &samples, &|text, _| is_scenario(RICH, &[text.to_owned()]));
}

#[test]
fn options() {
    fuzz("options", 300, &["{ pre-vote = false, a.b = [1, { c = '2s' }] }"], &|text, _| {
        check_nesting(&format!("options = {text}")).is_ok() && testbed::explore::options(text).is_ok()
    });
}

#[test]
fn settings_files() {
    let samples =
        ["seeds = '0..12'\nfor = '10m'\njobs = 2\nmemory = '1GiB'\nresume = true\nscenarios = ['a.toml']\n"];
    let dir = TestDir::new("fuzz-settings");
    fuzz("settings-files", 20, &samples, &|text, _| {
        dir.write("seedbed.toml", text);
        // The command reads the settings, and then fails to find the scenario.
        !dir.line("sweep plan absent.toml --out r").exits(2).err.contains("seedbed.toml:")
    });
}

#[test]
fn replays() {
    let files = [
        "replays/hole-skipped.json",
        "replays/read-without-quorum.json",
        "testbed/tests/explored/raft-vote-not-durable.json",
    ];
    let samples = files.map(read);
    fuzz("replays", 200, &samples.each_ref().map(String::as_str), &|_, file| ReplayFile::load(file).is_ok());
}

#[test]
fn files_of_sweeps() {
    let (plan, rows) =
        (read("cli/tests/sweep-format-1/plan.json"), read("cli/tests/sweep-format-1/rows/0.jsonl"));
    let dir = TestDir::new("fuzz-sweep");
    let is_done = |plan: &str, rows: &str| {
        dir.write("plan.json", plan);
        dir.write("rows/0.jsonl", rows);
        ShardedSweep::open(&dir.0).and_then(|sweep| sweep.is_done(0)).unwrap_or(false)
    };
    fuzz("files-of-sweeps", 100, &[&plan, &rows], &|text, _| {
        text.lines().for_each(|line| drop(serde_json::from_str::<RunRecord>(line)));
        is_done(text, &rows) | is_done(&plan, text)
    });
}

#[test]
fn scripts() {
    let protocol = Protocol::named("raft").expect("scripts should know Raft");
    let samples = [
        "cluster nodes=3 pre-vote=false\n(stand n1)\na: [x,y] deliver \"1-2\" 1 # one\n---\nok\n\nstabilize\n---\n",
        "cluster nodes=2\n!crash n3\npropose n1 'a\\u{e9}\\x41' k=v\n> sta\\\ntus\n---\n",
    ];
    fuzz("scripts", 300, &samples, &|text, _| match script::play(
        Setting { protocol, bug: None, monitors: &[] },
        text,
    )
    .text
    {
        Err(Stopped::Assertion(message)) => panic!("{message}"),
        played => played.is_ok(),
    });
}
