//! A streaming judge must reach the same verdict as the judge of the whole history.

use contract::kv::{Op, Ret};
use contract::{ClientId, Event, EventKind, History, OpId, Outcome, Time};
use seedbed_checker::generate::{self, Draw, Flaw, Mix, Values, Workload};
use seedbed_checker::models::kv::Kv;
use seedbed_checker::{Budget, Malformed, Stream, Verdict, judge_kv};

/// Whether the history is linearizable, if that is found out, and how many operations were remembered
/// at once.
fn streamed(history: &History<Op, Ret>, mut stream: Stream<Kv>) -> (Option<bool>, usize) {
    let mut most = 0;
    for event in history.events() {
        if stream.event(event).expect("the history should be well formed").is_some() {
            return (Some(false), most);
        }
        most = most.max(stream.remembered());
    }
    match stream.finish() {
        Verdict::Ok => (Some(true), most),
        Verdict::Violation(_) => (Some(false), most),
        Verdict::Unknown(_) => (None, most),
    }
}

fn workload(draw: &mut Draw) -> Workload {
    let mut weight = |max: u32| draw.below(max + 1);
    Workload {
        clients: 1 + weight(4) as u16,
        operations: 4 + weight(30),
        keys: 1 + weight(2),
        mix: Mix {
            get: 1 + weight(4),
            put: weight(3),
            append: weight(1),
            delete: weight(1),
            cas: weight(3),
            scan: 0,
            decide: weight(1),
        },
        values: match weight(1) {
            0 => Values::Few(&["a", "b", "ab", ""]),
            _ => Values::Unique { bytes_min: 1 },
        },
        unknown_per_mille: weight(2) * weight(150),
        flaw: match weight(2) {
            0 => Flaw::None,
            1 => Flaw::LostWrite { from: weight(20) },
            _ => Flaw::StaleRead { from: 5 + weight(12) },
        },
    }
}

/// How many histories; `STREAM_HISTORIES` sets another number.
fn histories() -> u64 {
    std::env::var("STREAM_HISTORIES")
        .map_or(30_000, |text| text.parse().expect("STREAM_HISTORIES should be a number"))
}

#[test]
fn streaming_checker_agrees_with_the_whole_history_checker() {
    let (mut judged, mut broken) = (0, 0);
    let all = histories();
    for seed in 0..all {
        let mut draw = Draw(seed ^ 0x57_4ea3);
        let mut workload = workload(&mut draw);
        let is_whole = draw.below(4) == 0;
        workload.mix.scan = u32::from(is_whole);
        let history = generate::kv(&workload, seed);
        let expected = match judge_kv(&history, Budget::default()).expect("the history should be well formed")
        {
            Verdict::Ok => true,
            Verdict::Violation(_) => false,
            Verdict::Unknown(exhausted) => panic!("the non-streaming checker ran out of budget: {exhausted}"),
        };
        // The streaming checker must track every operation of unknown outcome, because a later read might observe it.
        // That is expensive, so a few histories are expected to exceed this budget.
        let budget = Budget { steps: 20_000 };
        let stretch = 1 + draw.below(10) as usize;
        let stream = match is_whole {
            true => Stream::whole(Kv::default(), budget),
            false => Stream::by_key(Kv::default(), budget),
        };
        let stream = match draw.below(3) {
            0 => stream.with_configurations(1 + draw.below(3) as usize),
            _ => stream,
        };
        let (verdict, _) = streamed(&history, stream.with_stretch(stretch));
        let Some(verdict) = verdict else { continue };
        assert_eq!(verdict, expected, "seed {seed}: wrong verdict for {:#?}", history.events());
        judged += 1;
        broken += u64::from(!expected);
    }
    println!("{all} histories, {judged} judged by the stream, {broken} of them broken");
    assert!(judged > all / 30 * 28, "the stream decided only {judged} of {all} histories");
    assert!(
        (all / 10..all / 6 * 5).contains(&broken),
        "unbalanced sample: {broken} of {all} histories are invalid"
    );
}

/// The errors are those for a whole history, except that a stream allows gaps in the operation ids.
#[test]
fn malformed_events_are_refused() {
    let mut stream = Stream::by_key(Kv::default(), Budget::default());
    let mut event = |time: u64, client: u16, op: u32, outcome: Option<Outcome<Ret>>| {
        let get = || EventKind::Invoke(Op::Get { key: "k".into() });
        let kind = outcome.map_or_else(get, EventKind::Return);
        let result = stream.event(&Event { time: Time(time), client: ClientId(client), op: OpId(op), kind });
        result.map(|violation| assert_eq!(violation, None))
    };
    let nothing = || Some(Outcome::Ok(Ret::Value(None)));
    assert_eq!(event(5, 1, 3, None), Ok(()));
    assert_eq!(event(5, 2, 4, None), Ok(()), "events with equal timestamps should be accepted");
    let (op, open) = (OpId(5), OpId(3));
    assert_eq!(event(5, 1, 5, None), Err(Malformed::Busy { event: 2, client: ClientId(1), op, open }));
    assert_eq!(event(4, 3, 6, None), Err(Malformed::Backwards { event: 3 }));
    assert_eq!(event(6, 3, 4, None), Err(Malformed::InvokedTwice { event: 4, op: OpId(4) }));
    let not_awaited = Malformed::NotAwaited { event: 5, client: ClientId(1), op: OpId(4) };
    assert_eq!(event(6, 1, 4, nothing()), Err(not_awaited));
    assert_eq!(event(6, 1, 3, nothing()), Ok(()));
}

#[test]
fn streaming_checker_discards_operations_once_they_are_checked() {
    let workload = Workload {
        clients: 10,
        operations: 20_000,
        keys: 5,
        mix: Mix { get: 50, put: 40, append: 0, delete: 5, cas: 5, scan: 0, decide: 0 },
        values: Values::Unique { bytes_min: 1 },
        unknown_per_mille: 0,
        flaw: Flaw::None,
    };
    let history = generate::kv(&workload, 1);
    let (verdict, most) = streamed(&history, Stream::by_key(Kv::default(), Budget::default()));
    assert_eq!(verdict, Some(true));
    assert!((10..1_000).contains(&most), "unexpected peak of {most} buffered operations");
}

/// Twelve rounds, then a read of `last`. Each round has two writes of unknown outcome, and a refused cas that proves
/// that some such write took effect.
fn unseen(last: &str) -> History<Op, Ret> {
    let mut history = History::default();
    let mut now = Time::ZERO;
    let mut done = |client: u16, op: Op, outcome: Outcome<Ret>| {
        now.0 += 2;
        let id = history.invoke(Time(now.0 - 1), ClientId(client), op);
        history.complete(now, ClientId(client), id, outcome);
    };
    let put = |value: String| Op::Put { key: "k".into(), value: value.as_str().into() };
    for round in 0..12 {
        let value = format!("v{round}");
        done(1, put(value.clone()), Outcome::Ok(Ret::Done));
        done(2, put(format!("a{round}")), Outcome::Unknown);
        done(3, put(format!("b{round}")), Outcome::Unknown);
        let swap = Op::Cas { key: "k".into(), expected: Some(value.as_str().into()), value: "w".into() };
        done(1, swap, Outcome::Ok(Ret::Swapped(false)));
    }
    done(1, put("v".to_owned()), Outcome::Ok(Ret::Done));
    done(1, Op::Get { key: "k".into() }, Outcome::Ok(Ret::Value(Some(last.into()))));
    history
}

/// The number of ways to choose the effective writes keeps growing. One exact configuration proves an order, but only
/// all of them together refute it.
#[test]
fn merging_configurations_lets_a_stream_with_many_unanswered_writes_finish_within_budget() {
    let judged = |last: &str, configurations: usize| {
        let stream = Stream::by_key(Kv::default(), Budget { steps: 100_000 }).with_stretch(4);
        let (verdict, most) = streamed(&unseen(last), stream.with_configurations(configurations));
        assert!((20..40).contains(&most), "unexpected peak of {most} buffered operations");
        verdict
    };
    assert_eq!(judged("v", usize::MAX), None, "the budget should run out if configurations are never merged");
    assert_eq!(judged("v", 4), Some(true));
    assert_eq!(judged("b11", 4), Some(true), "a read of a recent unanswered write should be accepted");
    assert_eq!(
        judged("a0", 4),
        None,
        "a read of the oldest unanswered write should be undecided after merging"
    );
    assert_eq!(
        judged("x", 4),
        Some(false),
        "a read of an unwritten value should be a violation even after merging"
    );
}
