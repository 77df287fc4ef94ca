//! Timelines and their stories.

#![expect(deprecated, reason = "these tests also cover the released interface")]

use seedbed_testbed::scenario::Scenario;
use seedbed_testbed::show::{Logging, Recording};
use seedbed_testbed::timeline::{Keep, What};
use seedbed_testbed::view::story::{Length, tell};
use seedbed_testbed::{Bug, Seed};

use crate::replays::{replay, replays};

#[test]
fn recording_captures_all_events_without_changing_the_run() {
    for (path, replay) in replays() {
        let logging = Some(Logging {
            filter: "trace".parse().expect("the log filter should parse"),
            echo: Box::new(|_| ()),
        });
        let (run, timeline) = Recording { logging, ..Recording::default() }.run(&replay.plan);
        assert_eq!(run.report.digest, replay.digest, "{path}");
        let count =
            |is: fn(&What) -> bool| timeline.events.iter().filter(|event| is(&event.what)).count() as u64;
        assert_eq!(count(|what| matches!(what, What::Send { .. })), run.report.world.messages_sent, "{path}");
        assert_eq!(
            count(|what| matches!(what, What::Receive(_))),
            run.report.world.messages_delivered,
            "{path}"
        );
        assert_eq!(count(|what| matches!(what, What::Flush { .. })), run.report.world.disk_flushes, "{path}");
        assert_eq!(count(|what| matches!(what, What::Invoke(_))), run.report.operations.invoked, "{path}");
        let story = tell(&timeline, Length::Short);
        assert!(
            (2..=30).contains(&story.len()) && story[story.len() - 1].breaks.is_some(),
            "{path}: {story:#?}"
        );
        assert!(story.is_sorted_by_key(|step| (step.event, step.at)), "{path}: {story:#?}");
        assert!(story.iter().all(|step| !step.suspect || !step.bends.is_empty()), "{path}: {story:#?}");
    }
}

#[test]
fn failure_explanation_ends_with_the_violating_event() {
    for (name, step) in
        [("ack-before-fsync", "commits up to 1@e2"), ("rollback-journal-not-synced", "n1 stops by itself")]
    {
        let last = tell(&Recording::default().run(&replay(name).plan).1, Length::Short)
            .pop()
            .expect("the failure's explanation should have at least one step");
        assert!(last.sentence.contains(step), "{name}: {last:#?}");
    }
}

#[test]
fn size_limited_timeline_keeps_a_failure_that_occurs_early_in_the_run() {
    let scenario =
        Scenario::parse("one-partition.toml", include_str!("../../scenarios/kv/one-partition.toml"), &[]);
    let plan = scenario
        .expect("the scenario should parse")
        .plan(Seed(16), Some(Bug::ReadWithoutQuorum))
        .expect("the scenario should yield a plan");
    let failure = |events| {
        let (_, timeline) =
            Recording { keep: Keep { events, ..Keep::default() }, ..Recording::default() }.run(&plan);
        assert!(timeline.events.len() <= events);
        let step = tell(&timeline, Length::Short)
            .pop()
            .expect("the failure's explanation should have at least one step");
        (step.at, step.sentence, step.holds)
    };
    assert_eq!(failure(20), failure(Keep::default().events));
}

#[test]
#[expect(deprecated, reason = "a released function must keep working")]
fn fired_fault_is_described_with_rounded_numbers() {
    let text = "name = 'x'\nbudget.time = '1s'\n[[fault]]\nkind = 'loss'\nat = '10ms'\nfor = '10ms'\nshare = 0.123456";
    let scenario = Scenario::parse("x.toml", text, &[]).unwrap_or_else(|error| panic!("{error}"));
    let spec = scenario.spec(Seed(1), None).expect("the scenario should yield a spec");
    let run = seedbed_testbed::run_spec(&spec, seedbed_testbed::RunContext::default());
    let effect = run.faults.faults[0].effect.for_people(&spec.node_names());
    assert!(effect.starts_with("12 % of messages on ") && effect.ends_with("; until 0.020 s"), "{effect}");
    let report = run.report;
    assert!(report.fired[0].description().starts_with("12 % of messages on "), "{:?}", report.fired);
}
