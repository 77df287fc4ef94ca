//! The monitors of the logs that programs report.

use std::time::Duration;

use seedbed::time::sleep;
use seedbed::{Node, Testbed};

use crate::failures::{assert_mentions, calm, failure_of, require_completion};

/// Plays reports such as `2 appended 5 1`, a millisecond apart: the node, the method, the index and the term.
fn script(steps: &'static str) -> impl Fn(&mut Testbed) + Send + Sync {
    let play = move |node: Node| async move {
        for step in steps.split(';') {
            sleep(Duration::from_millis(1)).await;
            let words = Vec::from_iter(step.split_whitespace());
            let number = |place: usize| words[place].parse::<u64>().expect("a step has numbers");
            let set = |place: usize| {
                Vec::from_iter(
                    words.get(place).into_iter().flat_map(|it| it.bytes()).map(|it| u16::from(it - b'0')),
                )
            };
            match words[1] {
                _ if !set(0).contains(&node.number()) => {}
                "appended" => node.appended(number(2), number(3), words.get(4)),
                "members" => node.members(number(2), number(3), &set(4), &set(5)),
                "committed" => node.committed(number(2), number(3)),
                "applied" => node.applied(number(2), words[3]),
                _ => node.lead(number(2)),
            }
        }
        node.publish(true);
    };
    move |bed| {
        bed.servers(play);
        require_completion(bed);
    }
}

#[test]
fn correct_logs_pass() {
    for (name, steps) in [
        (
            "logs::overwritten",
            "1 lead 1; 123 appended 1 1; 1 appended 2 1; 2 lead 2; 2345 appended 1 1; 1234 appended 2 2; 12 committed 2 2",
        ),
        (
            "logs::slow-leader",
            "234 appended 1 1; 1 committed 1 1; 1 appended 1 1; 123 appended 2 1; 1 committed 2 1",
        ),
        (
            "logs::snapshot",
            "123 appended 1 1; 123 appended 2 1; 1 committed 2 1; 4 committed 2 1; 145 appended 3 1; 1 committed 3 1",
        ),
        (
            "logs::fewer",
            "1234 members 1 1 12 12345; 1 committed 1 1; 12 members 2 1 12; 12 appended 3 1; 1 committed 3 1",
        ),
        (
            "logs::reported-twice",
            "123 appended 1 1; 123 appended 2 1; 123 appended 1 1; 1 committed 2 1; 12 applied 2 x",
        ),
    ] {
        calm(name).nodes(5).run(script(steps));
    }
}

#[test]
fn each_broken_invariant_is_named() {
    for (name, steps, expected) in [
        ("logs::minority", "12 appended 1 1; 1 committed 1 1", "durable on n1, n2 and so on no quorum"),
        ("logs::other-term", "12 appended 1 1; 3 appended 1 2; 1 committed 1 1", "on no quorum"),
        (
            "logs::learners",
            "123 members 1 1 123; 1 committed 1 1; 145 members 1 1 123; 145 appended 2 1; 1 committed 2 1",
            "on no quorum",
        ),
        ("logs::content", "1 appended 1 1 a; 2 appended 1 1 b", "n2 and n1 hold different commands"),
        ("logs::prefix", "1 appended 1 1; 2 appended 1 2; 12 appended 2 3", "after entries of"),
        ("logs::gap", "1 appended 9000000000 1", "holds none before it"),
        (
            "logs::incomplete",
            "1 lead 1; 123 appended 1 1; 1 committed 1 1; 4 lead 2; 4 appended 1 2",
            "lacks the entry",
        ),
        (
            "logs::two-commits",
            "123 appended 1 1; 1 committed 1 1; 345 appended 1 2; 5 committed 1 2",
            "where n1 had committed",
        ),
        (
            "logs::fork",
            "123 appended 1 1; 1 committed 1 1; 345 appended 1 2; 345 appended 2 2; 5 committed 2 2",
            "lacks the committed entry",
        ),
        (
            "logs::states",
            "1 applied 4 x; 2 applied 5 y; 3 applied 4 y",
            "n3 has another state at index 4 than n1",
        ),
        ("logs::zero", "1 appended 0 1", "first index is 1"),
    ] {
        assert_mentions(&failure_of(calm(name).nodes(5), script(steps)), &[expected]);
    }
}
