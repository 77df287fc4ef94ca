//! The scripts of the lessons, and the subjects that scripts can drive.

use serde_json::Value;

use crate::command::TestDir;

/// Each lesson, the bug that it plants, the check that finds it, and the step at which it does.
const LESSONS: [(&str, &str, &str, usize); 14] = [
    ("fsync", "ack-before-fsync", "linearizable", 6),
    ("lsm", "tombstone-dropped-early", "linearizable", 8),
    ("btree", "merge-drops-key", "linearizable", 5),
    ("linearizability", "read-without-write-back", "linearizable", 4),
    ("elections", "vote-not-durable", "one-leader-per-term", 5),
    ("figure-8", "old-term-committed", "primary-integrity", 6),
    ("snapshots", "old-snapshot-installed", "assertion", 7),
    ("paxos", "any-accepted-adopted", "linearizable", 7),
    ("zab", "election-ignores-epoch", "protocol-laws", 7),
    ("leases", "lease-ignores-drift", "linearizable", 5),
    ("sharding", "old-owner-writes", "expected-answer", 7),
    ("percolator", "read-skips-lock", "expected-answer", 6),
    ("sql", "reads-not-locked", "expected-answer", 8),
    ("mapreduce", "map-output-counted-twice", "job-output", 4),
];

/// The steps of all stories of a script.
#[track_caller]
fn steps(dir: &TestDir, flags: &str, code: i32) -> Vec<Value> {
    let document = dir.line(&format!("play {flags} --json")).exits(code).json();
    let stories = document["stories"].as_array().expect("the document lists the stories");
    stories.iter().flat_map(|story| story["steps"].as_array().into_iter().flatten().cloned()).collect()
}

fn lines(step: &Value, field: &str) -> Vec<String> {
    serde_json::from_value(step[field].clone()).unwrap_or_default()
}

#[test]
fn each_lesson_passes_in_fifteen_steps_and_fails_with_its_bug() {
    let dir = TestDir::new("lessons-bugs");
    let listed = dir.line("list scripts").exits(0).out;
    let listed =
        Vec::from_iter(listed.lines().filter_map(|line| line.strip_prefix("learn/")?.split(' ').next()));
    assert_eq!(listed, LESSONS.map(|(name, ..)| name));
    for (name, bug, check, step) in LESSONS {
        let correct = steps(&dir, &format!("learn/{name}"), 0);
        assert!((step..=15).contains(&correct.len()), "{name} has {} steps", correct.len());
        let broken = steps(&dir, &format!("learn/{name} --bug {bug}"), 1);
        let violation = broken[step - 1]["breaks"].as_str().unwrap_or_default();
        assert!(violation.starts_with(&format!("{check}: ")), "{name}: {broken:#?}");
        // The narrator of single events must cope with every subject too.
        assert!(steps(&dir, &format!("learn/{name} --bug {bug} --all"), 1).len() > step, "{name}");
    }
}

/// Ongaro and Ousterhout, "In Search of an Understandable Consensus Algorithm", extended version.
#[test]
fn figure_8_has_the_logs_of_the_paper() {
    let all = steps(&TestDir::new("lessons-figure-8"), "learn/figure-8", 0);
    let terms = |panel: &str| {
        let step = all.iter().find(|step| step["sentence"].as_str().is_some_and(|it| it.starts_with(panel)));
        let logs = lines(step.expect("the script has every panel"), "holds");
        let terms = logs.iter().map(|log| String::from_iter(log.split("@e").skip(1).map(|rest| &rest[..1])));
        Vec::from_iter(terms).join(" ")
    };
    assert_eq!(terms("(a)"), "12 12 1 1 1");
    assert_eq!(terms("(b)"), "12 12 1 1 13");
    assert_eq!(terms("(c)"), "124 12 12 1 13");
    // Each leader appends a no-op (§8). The paper's figure leaves out that of term 5.
    assert_eq!(terms("(d)"), "13 13 13 13 135");
    assert_eq!(terms("(e)"), "124 124 124 1 13");
}

#[test]
fn script_without_steps_tells_each_command() {
    let dir = TestDir::new("lessons-commands");
    dir.write("log", "store engine=journal\nput a=1\nwrite b=2\nrestart\nget b\nexpect nothing\n");
    let told = steps(&dir, "log", 0);
    assert_eq!(
        Vec::from_iter(told.iter().map(|step| &step["sentence"])),
        ["put a=1", "write b=2", "restart", "get b"]
    );
    assert_eq!(lines(&told[1], "results"), ["c1 still waits for `put(b, \"2\")`"]);
    assert_eq!(lines(&told[1], "holds"), ["page cache  [a=1] [b=2]", "disk        [a=1]"]);
    assert_eq!(lines(&told[2], "holds"), ["page cache  [a=1]", "disk        [a=1]"]);
}

#[test]
fn every_engine_keeps_its_writes_through_a_power_loss() {
    let dir = TestDir::new("lessons-engines");
    let puts = String::from_iter((0..200).map(|key| format!(" k{key}={key}")));
    for line in dir.line("list engines").exits(0).out.lines().filter(|line| !line.starts_with(' ')) {
        let engine = line.split(' ').next().unwrap_or_default();
        let commands = "delete k7\nmaintain\nwrite k8=x\nrestart\nget k7 k8 k199\nexpect 199";
        dir.write("store", format!("store engine={engine}\nput{puts}\n{commands}\n"));
        assert_eq!(steps(&dir, "store", 0).len(), 6, "{engine}");
    }
}

#[test]
fn reader_rolls_back_a_dead_client_only_after_its_lock_expires() {
    let dir = TestDir::new("lessons-ttl");
    let prewrite =
        "shards\nput 1 a old\nbegin 1\nput 1 a new\nhold 1\ncommit 1\ndeliver 1 1\ncrash 1\nget 2 a";
    dir.write("ttl", format!("{prewrite}\nwait 2900\nexpect \"still open\"\nwait 200\nexpect old\n"));
    let told = steps(&dir, "ttl", 0);
    assert!(told.last().is_some_and(|last| lines(last, "holds")[0].contains("rolled back")), "{told:#?}");
    steps(&dir, "ttl --bug lock-ttl-ignored", 1);
}

#[test]
fn join_has_each_row_once_although_a_map_task_runs_twice() {
    let dir = TestDir::new("lessons-join");
    let job = "join 2=bob 2=pen\nassign 2 3\ntime-out 3\nassign 4\nfinish 2 3 4\nassign 2\nfinish 2\n";
    dir.write("correct", format!("mapreduce\n{job}"));
    dir.write("broken", format!("mapreduce bug=map-output-counted-twice\n{job}"));
    let output = |flags, code| steps(&dir, flags, code).last().map(|last| lines(last, "holds").remove(2));
    assert_eq!(output("correct", 0).as_deref(), Some("reduce 1  [bob+pen]"));
    assert_eq!(output("broken", 1).as_deref(), Some("reduce 1  [bob+pen, bob+pen]"));
}

#[test]
fn picture_keeps_a_users_text_as_text() {
    let dir = TestDir::new("lessons-picture");
    dir.write("markup", "store engine=journal\nstep \"<b>&\\0\"\nput \"</text>\"=\"]]>\"\n");
    dir.line("play markup --picture markup.svg").exits(0);
    let picture = dir.read("markup.svg");
    assert!(picture.contains(">&lt;b&gt;&amp; <") && picture.contains(">&lt;/text&gt;=]]&gt;<"), "{picture}");
}

#[test]
fn bad_scripts_are_refused_with_their_line_and_a_remedy() {
    let dir = TestDir::new("lessons-refused");
    let refusal = |line: &str| dir.line(line).exits(2).err.split_whitespace().collect::<Vec<_>>().join(" ");
    for (script, message) in [
        ("cluster nodes=3", "line 1: which protocol?"),
        ("store engine=heap", "one of journal, lsm"),
        ("store engine=lsm size=3", "no option `size`"),
        ("store engine=lsm\nput a 1", "line 2: the commands here are `put KEY=VALUE…`"),
        ("store engine=lsm\nwrite a=1\nget a", "line 3: a write waits for its flush"),
        ("store engine=lsm\ndraw", "`draw [operations]` after a step"),
        ("store engine=lsm\nexpect 1", "no client has called"),
        ("cluster protocol=paxos nodes=1\nget 1 x", "paxos takes only decide"),
        ("cluster protocol=abd nodes=1\npropose 1 x", "abd has no log, and takes only get and put"),
        ("cluster protocol=raft nodes=1 check=linearizable\nput 1 x=1", "`put N KEY VALUE`"),
        ("shards\nhold 1\nget 1 a\nexpect 1", "c1 still waits for `get(a)`"),
        ("mapreduce\njoin ann \"1=cup\"", "`ann` is no row"),
        ("shards cuts=\"m,c\"", "ascending order"),
        ("shards\nmove 1 m 3", "`3` is no data group: write a number from 1 to 2"),
        ("shards\nhold 1\nget 1 a\nget 1 a", "c1 still waits"),
        ("mapreduce\ncount a\nassign 2 3", "no task can start now"),
        ("cluster protocol=raft nodes=1\nwait 3s", "no time in milliseconds"),
    ] {
        dir.write("script", script);
        assert!(refusal("play script").contains(message), "{script}: {}", refusal("play script"));
    }
    assert!(refusal("play learn/lms").contains("did you mean `learn/lsm`"));
    assert!(refusal("play learn/lsm --picture script").contains("ends in .svg"));
    assert!(refusal("play @replays/vote-not-durable.json --picture a.svg").contains("use --report"));
}

#[test]
fn code_of_an_error_matches_only_the_latest_statement() {
    let dir = TestDir::new("lessons-error-code");
    let failing = "database\nsql 1 \"SELECT * FROM missing\"\nexpect \"error 42P01\"\n";
    dir.write("failing", failing);
    steps(&dir, "failing", 0);
    dir.write("passing", format!("{failing}sql 1 \"SELECT 1\"\nexpect \"error 42P01\"\n"));
    steps(&dir, "passing", 1);
}
