//! The steps and the pages of unmodified programs.

use serde_json::json;

use crate::binaries::{dir, has};
use crate::browser::Browser;
use crate::command::TestDir;

const PAYMENTS: &str = r#"
name = "payments"
budget.time = "5s"
service.bank = { command = "/usr/bin/python3 -S payments.py bank", ready.port = 80 }
test.run = "/usr/bin/python3 -S payments.py shop"
"#;

const REDIS: &str = r#"
name = "redis"
budget.time = "1s"
workload = [{ rate = 50.0, keys = 3, mix = { put = 1, get = 1 } }]
fault = [{ kind = "crash", at = "500ms", restart-after = "50ms" }]
[cluster]
nodes = 1
clients = 1
command = "redis-server --bind {address} --protected-mode no --dir {data} --appendonly yes --appendfsync no"
client = { speaks = "redis", port = 6379 }
"#;

const PAXOS: &str = r#"
name = "paxos"
budget.time = "1s"
cluster = { nodes = 5, clients = 10, command = "/usr/bin/python3 -S paxos.py", client.speaks = "maelstrom" }
maelstrom.tick = "20ms"
net.duplicate = 0.5
workload = [{ keys = 3, rate = 30.0, mix = { decide = 1 } }]
fault = [{ kind = "partition", at = "1ms", for = "990ms", groups = [["n1", "n2"], ["*"]] }]
"#;

/// Draws the diagram again, and gives the texts that lie under a badge, with the number of badges.
const COVERED: &str = "{
    const { pen } = player.diagram, texts = [];
    pen.fillText = (text, x, y) => pen.textAlign === 'start' && texts.push({ text, x, y, width: pen.measureText(text).width });
    player.update();
    delete pen.fillText;
    const badges = player.diagram.targets.filter(({ pull }) => pull).map(({ a }) => a);
    const isCovered = ({ x, y, width }) => badges.some(([bx, by]) => bx + 9 > x && bx - 9 < x + width && Math.abs(by - y) < 14);
    [texts.filter(isCovered).map(({ text }) => text), badges.length > 4] }";

/// The steps of the first failure among a few seeds. Its page is `page.html`.
fn story(dir: &TestDir, scenario: &str) -> String {
    dir.write("s.toml", scenario);
    let found = dir.line("sweep s.toml --seeds 0..20 --max-failures 1 --jobs 1").exits(1).out;
    let replay =
        found.split_whitespace().find(|word| word.ends_with(".json")).expect("a replay should be saved");
    let played = dir.line(&format!("play {replay} --allow-commands --report page.html")).exits(1).out;
    Vec::from_iter(played.split_whitespace()).join(" ")
}

fn payments(name: &str) -> Option<TestDir> {
    let dir = dir(name, &[])?;
    dir.write("payments.py", include_str!("payments.py"));
    Some(dir)
}

fn page(dir: &TestDir) -> Option<Browser> {
    let mut browser = Browser::start()?;
    browser.open(&dir.0.join("page.html"));
    Some(browser)
}

#[test]
fn retry_shows_both_requests_with_the_write_and_the_line_of_their_value() {
    let Some(dir) = payments("story-retry") else { return };
    let story = story(&dir, PAYMENTS);
    assert_eq!(story.matches("sends `POST /charges order-1` to bank-1").count(), 2, "{story}");
    has(
        &story,
        &[
            "closes the connection at",
            "writes `order-1` to /data/charges",
            "Its sync begins",
            "prints `no answer for order-1",
        ],
    );
    assert_eq!(story.matches("`GET /order-1`").count(), 1, "a poll is no retry: {story}");
    assert!(!story.contains("POST /charges order-10"), "{story}");

    let Some(mut browser) = page(&dir) else { return };
    browser.shows("#suspects", "POST /charges order-1 is sent twice, and arrives twice");
    browser.shows("#story", "200 </script><img src=x");
    assert_eq!(browser.eval("player.run.texts.filter((text) => text.startsWith('tcp '))"), json!([]));
    assert_eq!(browser.eval("document.querySelectorAll('#nodes, img').length"), 0);
    assert_eq!(
        browser.eval("player.axis.share(player.run.story.find(({ suspect }) => suspect).at) > 0"),
        true
    );
}

#[test]
fn output_of_all_machines_is_in_one_order_and_can_be_searched() {
    let Some(dir) = payments("story-output") else { return };
    story(&dir, PAYMENTS);
    let Some(mut browser) = page(&dir) else { return };
    let machines =
        "[...document.querySelectorAll('#output td:nth-child(2)')].map((cell) => cell.innerText[0]).join('')";
    browser.shows("#output", "AssertionError: charged twice");
    browser.eval("player.output.earlier.click()");
    browser.shows("#output", "lines 1 to 200 of");
    has(&browser.eval(machines).to_string(), &["btbtbtbt"]);

    // `-` and `c` are also keys of the diagram.
    browser.eval("player.output.query.focus()");
    for letter in "FOR order-1 </sc".chars() {
        browser.call("Input.dispatchKeyEvent", json!({ "type": "keyDown", "key": letter, "text": letter }));
    }
    assert_eq!(browser.eval(machines), "t");
    browser.shows("#output tbody", "order-1 </script><img src=x");
    browser.eval("document.querySelector('#output tbody button').click()");
    browser.shows("#status", "no answer for order-1");
}

#[test]
fn report_changes_no_line_of_a_trace() {
    let Some(dir) = payments("story-trace") else { return };
    dir.write("s.toml", PAYMENTS);
    let plain = dir.line("run s.toml --trace plain").exits(1);
    let recorded = dir.line("run s.toml --trace recorded --report page.html").exits(1);
    assert_eq!(plain.field("digest"), recorded.field("digest"));
    assert!(dir.read("plain") == dir.read("recorded"), "the traces differ");
}

#[test]
fn lost_write_of_redis_opens_at_its_missing_sync() {
    let Some(dir) = dir("story-redis", &["redis-server"]) else { return };
    has(
        &story(&dir, REDIS),
        &["sends `SET k", "replies `OK`", ".aof, in", "No sync follows before it goes down"],
    );
    let Some(mut browser) = page(&dir) else { return };
    browser.shows("#suspects", "no fsync of that file followed");
    assert_eq!(browser.eval(COVERED), json!([[], true]));
}

#[test]
fn paxos_shows_its_rounds_and_the_reply_that_it_counts_twice() {
    let Some(dir) = dir("story-paxos", &[]) else { return };
    dir.write("paxos.py", include_str!("../labs/paxos.py").replace("\"none\"", "\"duplicates\""));
    has(
        &story(&dir, PAXOS),
        &["sends `prepare ballot=", "receives `promise ", "sends `accept ", "more than once"],
    );
}

#[test]
fn badges_cover_no_label_of_a_replica() {
    let dir = TestDir::new("story-badges");
    dir.line("replay @replays/read-without-quorum.json --report page.html").exits(1);
    let Some(mut browser) = page(&dir) else { return };
    assert_eq!(browser.eval(COVERED), json!([[], true]));
}
