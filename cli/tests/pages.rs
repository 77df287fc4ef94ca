//! The page of each command, in a real browser.

use std::fs;

use serde_json::json;

use crate::browser::Browser;
use crate::command::{IMPOSSIBLE, SCENARIO, TestDir};
use crate::views::EXPLORE;

const MARKUP: &str = "</script><img src=x onerror=console.log(1)>";
const PIXELS: &str = "document.querySelector('canvas').toDataURL()";

/// Runs a command that ends with `code`, and opens its page.
#[track_caller]
fn open(browser: &mut Browser, dir: &TestDir, line: &str, code: i32) {
    dir.line(&format!("{line} --report page.html")).exits(code);
    browser.open(&dir.0.join("page.html"));
}

#[test]
fn html_report_opens_at_the_failure_and_responds_to_keys_and_clicks() {
    let Some(mut browser) = Browser::start() else { return };
    let dir = TestDir::new("page-steps");
    open(&mut browser, &dir, "replay @replays/read-without-quorum.json", 1);
    browser.shows("#verdict", "Not linearizable");
    browser.shows("#reproduce", "seedbed replay ");
    browser.shows("#suspects", "n1 answers c3 as leader of e1, but n3 was elected in e2");
    browser.shows("#status", "Step 17 of 17 c3 gets");
    browser.shows("main", "fits no valid order");
    browser.shows("#nodes tbody tr:last-child", "leader e2");
    assert_eq!(browser.eval("document.querySelectorAll('#nodes td .committed').length"), 2 + 4 + 4);

    (0..8).for_each(|_| browser.press("ArrowLeft"));
    browser.shows("#story [aria-current=step]", "partition n1 | n2 n3");
    browser.shows("#nodes tbody tr:last-child", "follower e1");
    browser.press("ArrowRight");
    assert_eq!(
        browser.eval("document.querySelectorAll('#nodes td .uncommitted').length"),
        1,
        "only the new leader's entry should be uncommitted"
    );

    let middle = browser.eval(
        "{ const { a, b } = player.diagram.targets.findLast(({ b, event }) => b && event), box = player.diagram.canvas.getBoundingClientRect();
           [box.left + (a[0] + b[0]) / 2, box.top + (a[1] + b[1]) / 2] }",
    );
    browser.mouse("mouseMoved", &middle);
    browser.shows("#tip", "c3 receives response #2");
    browser.mouse("mousePressed", &middle);
    browser.mouse("mouseReleased", &middle);
    browser.shows("#status", "Its causal past has");
    // The click selected the response to the stale read. For each node and client, find its last event in the causal
    // past of that response. Then compare the event's time with the start of the partition. The events of n2 and n3 are
    // earlier. The writer c1 has no event in that causal past.
    let known = browser.eval("[...player.past].map((event) => event < 0 ? 'never' : player.run.at[event] < 545e6 ? 'before' : 'after')");
    assert_eq!(known, json!(["after", "before", "before", "never", "never", "after"]));
    let highlighted = browser.eval(PIXELS);
    browser.press("Escape");
    assert!(browser.eval(PIXELS) != highlighted, "Escape should remove the highlight from the canvas");
}

#[test]
fn html_report_renders_for_every_command() {
    let Some(mut browser) = Browser::start() else { return };
    let dir = TestDir::new("page-commands");
    let skew =
        "run percolator/write-skew --row snapshot --set check.history=serializable --history skew.jsonl";
    dir.write("unanswered.edn", "{:process 0, :type :invoke, :f :write, :value 1}");
    let pages = [
        ("run small.toml --log raft=info --history ok.jsonl", 0, "Ok", "log line"),
        ("run small.toml --set cluster.protocol=zab", 0, "Ok", "becomes leader"),
        ("run quickstart --timeout 1ms", 3, "Not finished", "quickstart"),
        (skew, 1, "Not serializable", "Write skew. No order fits"),
        (
            "shrink @replays/vote-not-durable.json -o small.json",
            1,
            "Two leaders in one term",
            "has forgotten",
        ),
        (
            "play @protocols/testscripts/raft/vote_not_durable_bug",
            1,
            "Two leaders in one term",
            "has forgotten",
        ),
        (EXPLORE, 1, "Two leaders in one term", "Transitions"),
        ("explore solo --nodes 1", 0, "All laws hold", "States"),
        ("check ok.jsonl", 0, "Ok", "calls"),
        ("check unanswered.edn --model register", 3, "Unknown: no operation was answered", "Operations"),
        (
            "check ok.jsonl missing.jsonl skew.jsonl --consistency serializable",
            2,
            "Not serializable",
            "must come before",
        ),
        (
            "compare small.toml --vary cluster.protocol=raft,vr --seeds 0..3",
            0,
            "Ok",
            "Clear difference from raft",
        ),
        ("compare small.toml --vary net.latency=9ms,1ms --seeds 0..3", 0, "Ok", "net.latency, ms"),
        ("compare small.toml --vary net.loss=0 --seeds 0..1", 0, "Ok", "Availability over time"),
        (
            "compare load --vary workload.rate=50,9000 --set budget.time=1s --set budget.warm-up=0.25s --seeds 0..2",
            0,
            "Ok",
            "workload.rate",
        ),
        (
            &format!("sweep small.toml --seeds 0..3 --set {IMPOSSIBLE}"),
            1,
            "3 of 3 runs failed",
            "Situations reached",
        ),
    ];
    browser.call(
        "Emulation.setDeviceMetricsOverride",
        json!({ "width": 360, "height": 800, "deviceScaleFactor": 1, "mobile": false }),
    );
    for (line, code, verdict, expected_text) in pages {
        println!("{line}");
        open(&mut browser, &dir, line, code);
        ["ArrowLeft", "c", ",", "+", "[", "t", "0", "]", "ArrowRight", "f"]
            .into_iter()
            .for_each(|key| browser.press(key));
        browser.shows("#verdict", verdict);
        browser.shows("main", expected_text);
        assert_eq!(browser.eval("/undefined|NaN/.exec(main.innerHTML)"), json!(null));
        assert_eq!(
            browser.eval("document.documentElement.scrollWidth <= innerWidth"),
            true,
            "the page should fit a 360 px screen"
        );
    }
    browser.follow(".finding a");
    browser.shows("#verdict", "Too little progress after the faults ended");
    browser.shows("#status", "The run ends");
}

#[test]
fn user_text_is_escaped_in_html_report() {
    let Some(mut browser) = Browser::start() else { return };
    let dir = TestDir::new("page-text");
    let scenario = SCENARIO.replace("small", MARKUP);
    fs::write(dir.0.join("named.toml"), scenario).expect("the test file should be writable");
    let read =
        |kind| format!("{{:process 0, :type :{kind}, :f :get, :key \"{MARKUP}\", :value \"{MARKUP}\"}}\n");
    fs::write(dir.0.join("named.edn"), read("invoke") + &read("ok"))
        .expect("the test file should be writable");
    for (line, code, part) in [("run named.toml", 0, "#title"), ("check named.edn --model kv", 1, "#story")] {
        open(&mut browser, &dir, line, code);
        browser.shows(part, MARKUP);
        assert_eq!(browser.eval("document.images.length"), 0);
    }
    // Bypass the escaping and insert the markup into the page. The content security policy must block it, and the
    // browser must report the violation.
    let refused = browser.eval(&format!(
        "new Promise((done) => {{
            const refused = new Set();
            addEventListener('securitypolicyviolation', (it) => {{
                if (refused.add(it.effectiveDirective).size === 2) done([...refused].sort());
            }});
            main.innerHTML = {MARKUP:?};
        }})"
    ));
    assert_eq!(refused, json!(["img-src", "script-src-attr"]));
    assert!(!browser.console_messages.is_empty());
}

#[test]
fn oversized_report_keeps_only_events_near_the_failure() {
    let Some(mut browser) = Browser::start() else { return };
    let dir = TestDir::new("page-window");
    dir.line("sweep kv/one-partition --bug read-without-quorum --seeds 16").exits(1);
    let replays = vec![dir.only_file("runs"); 20].join(" ");
    open(&mut browser, &dir, &format!("replay {replays}"), 1);
    assert!((4_000_000..8_000_000).contains(&dir.read("page.html").len()));
    browser.shows("#window", "It leaves out");
    browser.shows("#story [aria-current=step]", "c3 gets \"c5.293\" for get(k01)");
    browser.shows("#nodes", "leader");
}

#[test]
fn html_report_of_explain_command_plots_failure_probability_and_names_the_cause() {
    let Some(mut browser) = Browser::start() else { return };
    open(&mut browser, &TestDir::new("page-explain"), "explain @replays/ack-before-fsync.json", 1);
    browser.shows("main", "chance of failure, %");
    browser.shows("main", "n2 loses power");
}

#[test]
fn sweep_page_counts_unanswered_runs_as_inconclusive_and_says_why() {
    let Some(mut browser) = Browser::start() else { return };
    let dir = TestDir::new("page-unanswered");
    dir.write("rows.toml", crate::verdicts::ROWS);
    open(&mut browser, &dir, "sweep rows.toml --seeds 0", 3);
    browser.shows("#verdict", "Inconclusive");
    browser.shows("body", "2 ok, 0 violations, 1 inconclusive");
    browser.shows("body", "inconclusive in rows/deaf: no operation was answered");
}

/// The first and the last second in view, and whether the axis is to scale.
const VIEW: &str =
    "[...[0, 1].map((share) => Math.round(player.axis.timeAt(share) / 1e9) + 0), !player.axis.isEven]";

#[test]
fn passing_run_opens_whole_with_its_plots_and_a_step_zooms_in() {
    let Some(mut browser) = Browser::start() else { return };
    let dir = TestDir::new("page-whole");
    open(&mut browser, &dir, "run small.toml --set cluster.clients=5", 0);
    assert_eq!(browser.eval(VIEW), json!([0, 4, true]));
    let levels = browser.eval("player.diagram.levels.map(([text]) => text).join()");
    assert!(
        levels.as_str().is_some_and(|levels| levels.contains("1 ms,") && levels.ends_with('0')),
        "{levels}"
    );
    browser.shows("#status", "choose a step to see messages");
    browser.press("ArrowRight");
    assert_eq!(browser.eval("[player.diagram.isDense, player.axis.isEven]"), json!([false, true]));
    browser.press("f");
    assert_eq!(browser.eval(VIEW), json!([0, 4, true]));
}

#[test]
fn failing_history_shows_its_key_labels_the_read_and_folds_other_clients() {
    let Some(mut browser) = Browser::start() else { return };
    let dir = TestDir::new("page-key");
    let call = |(process, f, key, value): (u32, &str, &str, &str)| {
        let event = |kind| {
            format!("{{:process {process}, :type :{kind}, :f :{f}, :key \"{key}\", :value \"{value}\"}}\n")
        };
        event("invoke") + &event("ok")
    };
    let mut calls = vec![(7, "put", "other", "x"); 3];
    calls.extend([(0, "put", "k", "the old value"), (0, "put", "k", "the new value")]);
    calls.extend([(0, "get", "k", "the new value"); 20]);
    calls.extend([(7, "get", "other", "x"), (1, "get", "k", "the old value")]);
    calls.extend([(2, "put", "k", "later"), (3, "put", "k", "later"), (1, "put", "k", "later")]);
    dir.write("stale.edn", String::from_iter(calls.into_iter().map(call)));
    open(&mut browser, &dir, "check stale.edn --model kv", 1);
    browser.shows("header", "4 operations on other keys");
    assert_eq!(browser.eval("player.run.texts.filter((text) => text.includes('other'))"), json!([]));
    let label = "player.diagram.labels.filter(({ ink }) => ink === 'bad').map(({ text, isWhole }) => [text.split(' → ')[1], isWhole])";
    assert_eq!(browser.eval(label), json!([["\"the old value\"", true]]));
    let rows = "player.diagram.lanes.rows.map(({ name }) => name).join()";
    assert_eq!(browser.eval(rows), "c0,c1,+2");
    browser.press("l");
    assert_eq!(browser.eval(rows), "c0,c1,c2,c3");
}

#[test]
fn message_has_the_same_colour_on_all_pages() {
    let Some(mut browser) = Browser::start() else { return };
    let dir = TestDir::new("page-colours");
    let colours = ["raft", "zab"].map(|protocol| {
        open(&mut browser, &dir, &format!("run small.toml --set cluster.protocol={protocol}"), 0);
        browser.eval("['request', 'response'].map((name) => player.run.types.find((type) => type.name === name).colour)")
    });
    assert_eq!(colours[0], colours[1]);
    assert_ne!(colours[0][0], colours[0][1]);
}

#[test]
fn html_report_draws_the_levels_or_the_pages_of_an_engine() {
    const FIGURE: &str = "(async () => { const image = document.querySelector('#figures img'); \
        await image.decode(); return image.alt })()";
    let Some(mut browser) = Browser::start() else { return };
    let dir = TestDir::new("page-figures");
    open(&mut browser, &dir, "play learn/btree", 0);
    assert_eq!(browser.eval(FIGURE), "leaves  p5 [d, h, r, t]");
    browser.press("ArrowRight");
    assert_eq!(browser.eval(FIGURE), "branches  p7 [r]\nleaves    p5 [d, h, k] p6 [r, t]");

    let small =
        "--set budget.time=3s --set engine.memtable=1KiB --set engine.flush-every=8 --set workload.keys=500";
    for (engine, row) in [("lsm", "level 6"), ("btree", "branches")] {
        open(&mut browser, &dir, &format!("run comparisons/fsync --set cluster.engine={engine} {small}"), 0);
        browser.eval("player.move(player.run.length - 1); player.update()");
        browser.shows("#figures", "The engine of n3 at");
        let figure = browser.eval(FIGURE);
        assert!(figure.as_str().is_some_and(|text| text.contains(row)), "{figure}");
    }
}
