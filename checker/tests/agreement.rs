//! Checks that pruning never changes a verdict. On small histories, the judge must agree with a brute-force oracle and
//! with stateright's tester. On longer ones, it must agree with the unpruned search. Deliberately wrong hints must be
//! detected.

use std::collections::BTreeMap;
use std::hash::Hash;
use std::sync::LazyLock;

use contract::kv::{Op, Ret};
use contract::{Bytes, ClientId, EventKind, History, OpId, Outcome};
use seedbed_checker::generate::{self, Draw, Flaw, Mix, Values, Workload};
use seedbed_checker::models::kv::Kv;
use seedbed_checker::models::register::{self, Register};
use seedbed_checker::parts::Part;
use seedbed_checker::spec::{self, Helpers};
use seedbed_checker::{
    Budget, Content, FromSequential, Keys, RegisterOp, Spec, Stream, Verdict, judge, witness,
};
use stateright::semantics::{ConsistencyTester, LinearizabilityTester, SequentialSpec};

use crate::small_histories::{VALUES, small, small_register, with_a_wrong_answer};

/// An operation with the indices of its invocation and its return.
struct OracleOperation<'h, O, R> {
    op: &'h O,
    ret: Option<&'h R>,
    call: usize,
    end: usize,
}

fn seen<O, R>(history: &History<O, R>) -> Vec<OracleOperation<'_, O, R>> {
    let mut all: BTreeMap<OpId, OracleOperation<'_, O, R>> = BTreeMap::new();
    for (at, event) in history.events().iter().enumerate() {
        match &event.kind {
            EventKind::Invoke(op) => {
                all.insert(event.op, OracleOperation { op, ret: None, call: at, end: usize::MAX });
            }
            EventKind::Return(Outcome::Ok(ret)) => {
                let seen = all.get_mut(&event.op).expect("a history has no return without an invocation");
                (seen.ret, seen.end) = (Some(ret), at);
            }
            EventKind::Return(Outcome::Fail) => drop(all.remove(&event.op)),
            EventKind::Return(Outcome::Unknown) => {}
        }
    }
    all.into_values().collect()
}

/// Tries every order, by the definition and with no thought of speed.
fn has_an_order<S: SequentialSpec + Clone>(object: &S, left: &[&OracleOperation<'_, S::Op, S::Ret>]) -> bool {
    left.iter().all(|operation| operation.ret.is_none())
        || left.iter().enumerate().any(|(at, next)| {
            if left.iter().any(|other| other.end < next.call) {
                return false;
            }
            let mut after = object.clone();
            let answer = after.invoke(next.op);
            next.ret.is_none_or(|ret| *ret == answer) && {
                let mut rest = left.to_vec();
                rest.remove(at);
                has_an_order(&after, &rest)
            }
        })
}

fn oracle<S: SequentialSpec + Clone>(history: &History<S::Op, S::Ret>, initial: &S) -> bool {
    let all = seen(history);
    has_an_order(initial, &all.iter().collect::<Vec<_>>())
}

/// The verdict of stateright's tester. It has no unknown outcomes, so after each one the client continues as a new
/// thread.
fn tester<S>(history: &History<S::Op, S::Ret>, initial: &S) -> bool
where
    S: SequentialSpec + Clone,
    S::Op: Clone + std::fmt::Debug,
    S::Ret: Clone + std::fmt::Debug,
{
    let mut tester = LinearizabilityTester::new(initial.clone());
    let mut lives: BTreeMap<ClientId, u32> = BTreeMap::new();
    for event in history.events() {
        let life = lives.entry(event.client).or_default();
        match &event.kind {
            EventKind::Invoke(op) => drop(tester.on_invoke((event.client.0, *life), op.clone())),
            EventKind::Return(Outcome::Ok(ret)) => {
                drop(tester.on_return((event.client.0, *life), ret.clone()));
            }
            EventKind::Return(Outcome::Unknown) => *life += 1,
            EventKind::Return(Outcome::Fail) => unreachable!("generated histories have no failed operations"),
        }
    }
    tester.is_consistent()
}

fn verdict<S: Spec>(history: &History<S::Op, S::Ret>, initial: &S) -> bool {
    holds(&judge(history, initial, Budget::default()).expect("generated histories are well formed"))
}

fn verdict_with_hints(history: &History<Op, Ret>, hints: PruningHintMode) -> bool {
    holds(&judge_with_hints(history, hints, Budget::default()))
}

fn holds(verdict: &Verdict) -> bool {
    match verdict {
        Verdict::Ok => true,
        Verdict::Violation(_) => false,
        Verdict::Unknown(exhausted) => panic!("the checker ran out of budget: {exhausted}"),
    }
}

#[test]
fn verdicts_on_small_kv_histories_match_brute_force() {
    let mut broken = 0;
    for seed in 0..40_000 {
        let history = small(seed);
        let expected = oracle(&history, &Kv::default());
        assert_eq!(
            verdict(&history, &Kv::default()),
            expected,
            "seed {seed}: wrong verdict for {:#?}",
            history.events()
        );
        broken += u32::from(!expected);
    }
    assert!((5_000..30_000).contains(&broken), "unbalanced sample: {broken} of 40 000 histories are invalid");
}

#[test]
fn verdicts_on_small_register_histories_match_brute_force() {
    let mut broken = 0;
    for seed in 0..60_000 {
        let history = small_register(seed);
        let expected = oracle(&history, &Kv::default());
        assert_eq!(
            verdict(&history, &Kv::default()),
            expected,
            "seed {seed}: wrong verdict for {:#?}",
            history.events()
        );
        broken += u32::from(!expected);
    }
    assert!(
        (10_000..50_000).contains(&broken),
        "unbalanced sample: {broken} of 60 000 histories are invalid"
    );
}

/// The failing operation must be the first return that no order explains. The reported order must explain all earlier
/// returns.
#[test]
fn violation_blames_the_first_unexplainable_return() {
    for seed in 0..20_000 {
        let history = small_register(seed);
        let Ok(Verdict::Violation(violation)) = judge(&history, &Kv::default(), Budget::default()) else {
            continue;
        };
        // Skip histories in which a cas or a decide was refused. The test cuts the history at the blamed return, which
        // can remove the refusal. The operation then counts as possibly successful, which can hide the violation.
        let lost = |id, decided: &Option<Bytes>| {
            let is_it = |event: &&contract::Event<Op, Ret>| event.op == id;
            let event =
                history.events().iter().find(is_it).expect("a history has no return without an invocation");
            let EventKind::Invoke(Op::Decide { value, .. }) = &event.kind else { return false };
            decided.as_ref() != Some(value)
        };
        let is_refused = |event: &contract::Event<Op, Ret>| match &event.kind {
            EventKind::Return(Outcome::Ok(Ret::Swapped(swapped))) => !swapped,
            EventKind::Return(Outcome::Ok(Ret::Value(decided))) => lost(event.op, decided),
            _ => false,
        };
        if violation.reason.kind != "no-order" || history.events().iter().any(is_refused) {
            continue;
        }
        let is_end = |event: &&contract::Event<Op, Ret>| {
            event.op == violation.failing && matches!(event.kind, EventKind::Return(_))
        };
        let mut prefix = History::default();
        for event in history.events() {
            if is_end(&event) {
                assert!(
                    oracle(&prefix, &Kv::default()),
                    "seed {seed}: the history should be valid before the blamed return: {:#?}",
                    history.events()
                );
                // `violation.placed` must be a valid linearization of the history before the failing return.
                let is_order = witness(&prefix, &Kv::default(), &violation.placed)
                    .expect("the history should be well formed");
                assert!(
                    is_order,
                    "seed {seed}: {:?} is not an order of {:#?}",
                    violation.placed,
                    history.events()
                );
            }
            match &event.kind {
                EventKind::Invoke(op) => drop(prefix.invoke(event.time, event.client, op.clone())),
                EventKind::Return(outcome) => {
                    prefix.complete(event.time, event.client, event.op, outcome.clone());
                }
            }
            if is_end(&event) {
                assert!(
                    !oracle(&prefix, &Kv::default()),
                    "seed {seed}: the blamed return should make the history invalid: {:#?}",
                    history.events()
                );
            }
        }
    }
}

#[test]
fn verdicts_on_small_histories_match_stateright() {
    for seed in 0..20_000 {
        let history = small(seed);
        let expected = tester(&history, &Kv::default());
        assert_eq!(
            verdict(&history, &Kv::default()),
            expected,
            "seed {seed}: wrong verdict for {:#?}",
            history.events()
        );
    }
}

/// A history of a register from one of a key-value store with one key.
fn as_register(history: &History<Op, Ret>) -> History<register::Op, register::Ret> {
    let number =
        |value: &Bytes| VALUES.iter().position(|v| v.as_bytes() == &**value).map_or(9, |at| at as i64);
    let mut changed = History::default();
    for event in history.events() {
        match &event.kind {
            EventKind::Invoke(op) => {
                let op = match op {
                    Op::Put { value, .. } => register::Op::Write(number(value)),
                    Op::Cas { expected: Some(old), value, .. } => {
                        register::Op::Cas { old: number(old), new: number(value) }
                    }
                    _ => register::Op::Read,
                };
                changed.invoke(event.time, event.client, op);
            }
            EventKind::Return(outcome) => {
                let outcome = match outcome {
                    Outcome::Ok(Ret::Done) => Outcome::Ok(register::Ret::Done),
                    Outcome::Ok(Ret::Value(value)) => {
                        Outcome::Ok(register::Ret::Value(value.as_ref().map(number)))
                    }
                    Outcome::Ok(Ret::Swapped(swapped)) => Outcome::Ok(register::Ret::Swapped(*swapped)),
                    Outcome::Ok(Ret::Pairs(_)) | Outcome::Unknown => Outcome::Unknown,
                    Outcome::Fail => Outcome::Fail,
                };
                changed.complete(event.time, event.client, event.op, outcome);
            }
        }
    }
    changed
}

#[test]
fn search_without_pruning_hints_agrees_with_brute_force() {
    for seed in 0..20_000 {
        let history = as_register(&small(seed));
        let expected = oracle(&history, &Register::default());
        let judged = verdict(&history, &FromSequential(Register::default()));
        assert_eq!(judged, expected, "seed {seed}: wrong verdict for {:#?}", history.events());
    }
}

/// The key-value store as a [`Spec`]. Each operation selects correct, missing or wrong hints.
#[derive(Clone, PartialEq, Hash)]
struct KvWithPruningHints(Kv);

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum PruningHintMode {
    None,
    NoHelpers,
    PutsAreReads,
    FailedCasFits,
    ScansTouchOneKey,
    /// All hints except the register view, so that only the search runs.
    NoRegisters,
    UnknownSwapsHappen,
    RefusalsSayNothing,
    AppendsOverwrite,
}

#[derive(PartialEq, Hash)]
struct OpWithPruningHints {
    op: Op,
    hints: PruningHintMode,
}

impl std::fmt::Display for OpWithPruningHints {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.op.fmt(f)
    }
}

/// Judges with these hints.
fn judge_with_hints(history: &History<Op, Ret>, hints: PruningHintMode, budget: Budget) -> Verdict {
    let mut hinted = History::default();
    for event in history.events() {
        match &event.kind {
            EventKind::Invoke(op) => {
                hinted.invoke(event.time, event.client, OpWithPruningHints { op: op.clone(), hints });
            }
            EventKind::Return(outcome) => {
                hinted.complete(event.time, event.client, event.op, outcome.clone());
            }
        }
    }
    judge(&hinted, &KvWithPruningHints(Kv::default()), budget).expect("generated histories are well formed")
}

impl Spec for KvWithPruningHints {
    type Op = OpWithPruningHints;
    type Ret = Ret;
    type Key = Bytes;

    fn step(&self, OpWithPruningHints { op, hints }: &OpWithPruningHints, ret: Option<&Ret>) -> Option<Self> {
        match ret {
            Some(Ret::Swapped(false)) if *hints == PruningHintMode::FailedCasFits => Some(self.clone()),
            _ => spec::step(&self.0, op, ret).map(Self),
        }
    }

    fn keys(OpWithPruningHints { op, hints }: &OpWithPruningHints) -> Keys<&Bytes> {
        static ONE: LazyLock<Bytes> = LazyLock::new(|| "k0".into());
        match op {
            _ if *hints == PruningHintMode::None => Keys::One(&ONE),
            Op::Scan { .. } if *hints == PruningHintMode::ScansTouchOneKey => Keys::One(&ONE),
            _ => Kv::keys(op),
        }
    }

    fn is_read(OpWithPruningHints { op, hints }: &OpWithPruningHints, ret: Option<&Ret>) -> bool {
        match hints {
            PruningHintMode::None => false,
            PruningHintMode::PutsAreReads => matches!(op, Op::Put { .. }) || Kv::is_read(op, ret),
            _ => Kv::is_read(op, ret),
        }
    }

    fn register_op<'a>(
        OpWithPruningHints { op, hints }: &'a OpWithPruningHints,
        ret: Option<&'a Ret>,
    ) -> Option<RegisterOp<'a>> {
        use PruningHintMode::{AppendsOverwrite, RefusalsSayNothing, UnknownSwapsHappen};
        let right = Kv::register_op(op, ret)?;
        match (hints, right) {
            (UnknownSwapsHappen, RegisterOp::Swap { new, .. }) if ret.is_none() => {
                Some(RegisterOp::Write(new))
            }
            (RefusalsSayNothing, RegisterOp::Refused { .. }) => {
                Some(RegisterOp::Refused { old: Content::Number(7) })
            }
            (AppendsOverwrite, RegisterOp::Append(bytes)) => Some(RegisterOp::Write(Content::Bytes(bytes))),
            (UnknownSwapsHappen | RefusalsSayNothing | AppendsOverwrite, right) => Some(right),
            _ => None,
        }
    }

    fn register(&self, key: &Bytes) -> Option<Content<'_>> {
        self.0.register(key)
    }

    fn helpers(part: &Part<'_, Self>, target: usize) -> Helpers {
        let has_none = part.operations[target].op.hints == PruningHintMode::NoHelpers;
        let unknown = if has_none { 0..0 } else { part.answered..part.operations.len() };
        Helpers { each: unknown.collect(), alike: Vec::new() }
    }
}

#[test]
fn pruned_and_unpruned_searches_agree_on_medium_sized_histories() {
    let (mut judged, mut broken) = (0, 0);
    for seed in 0..6_000 {
        let mut draw = Draw(seed ^ 0x10_96e5);
        let mut weight = |max: u32| draw.below(max + 1);
        let workload = Workload {
            clients: 2 + weight(3) as u16,
            operations: 15 + weight(20),
            keys: 1 + weight(2),
            mix: Mix {
                get: 1 + weight(4),
                put: weight(3),
                append: weight(2),
                delete: weight(1),
                cas: weight(3),
                scan: weight(1),
                decide: weight(1),
            },
            values: if weight(1) == 0 { Values::Few(VALUES) } else { Values::Unique { bytes_min: 1 } },
            unknown_per_mille: weight(150),
            flaw: match weight(2) {
                0 => Flaw::None,
                1 => Flaw::LostWrite { from: weight(20) },
                _ => Flaw::StaleRead { from: 8 + weight(12) },
            },
        };
        let mut history = generate::kv(&workload, seed);
        if seed.is_multiple_of(3) {
            history = with_a_wrong_answer(&history, &mut draw);
        }
        let expected = match judge_with_hints(&history, PruningHintMode::None, Budget { steps: 400_000 }) {
            Verdict::Ok => true,
            Verdict::Violation(_) => false,
            Verdict::Unknown(_) => continue,
        };
        judged += 1;
        broken += u32::from(!expected);
        assert_eq!(
            verdict(&history, &Kv::default()),
            expected,
            "seed {seed}: wrong verdict for {:#?}",
            history.events()
        );
    }
    assert!(judged > 5_000, "the search without pruning hints decided only {judged} of 6 000 histories");
    assert!((500..5_000).contains(&broken), "unbalanced sample: {broken} of 6 000 histories are invalid");
}

fn disagreements(hints: PruningHintMode) -> usize {
    (0..4_000)
        .filter(|seed| {
            let history = if *seed < 2_000 { small(*seed) } else { small_register(*seed) };
            verdict_with_hints(&history, hints) != oracle(&history, &Kv::default())
        })
        .count()
}

#[test]
fn brute_force_comparison_catches_wrong_pruning_hints() {
    assert_eq!(disagreements(PruningHintMode::None), 0);
    assert!(disagreements(PruningHintMode::NoHelpers) > 10);
    assert!(disagreements(PruningHintMode::PutsAreReads) > 10);
    assert!(disagreements(PruningHintMode::FailedCasFits) > 10);
    assert!(disagreements(PruningHintMode::ScansTouchOneKey) > 10);
    assert_eq!(disagreements(PruningHintMode::NoRegisters), 0);
    assert!(disagreements(PruningHintMode::UnknownSwapsHappen) > 5);
    assert!(disagreements(PruningHintMode::RefusalsSayNothing) > 10);
    assert!(disagreements(PruningHintMode::AppendsOverwrite) > 10);
}

/// The verdict of every algorithm on one history.
fn all_verdicts(seed: u64) -> Vec<(&'static str, bool)> {
    let history = if seed.is_multiple_of(2) { small(seed / 2) } else { small_register(seed / 2) };
    let mut stream = Stream::whole(Kv::default(), Budget::default()).with_stretch(1 + seed as usize % 3);
    let is_refuted = history
        .events()
        .iter()
        .any(|event| stream.event(event).expect("the history should be well formed").is_some());
    vec![
        ("every order", oracle(&history, &Kv::default())),
        ("stateright", tester(&history, &Kv::default())),
        ("the judge", verdict(&history, &Kv::default())),
        ("the search", verdict_with_hints(&history, PruningHintMode::NoRegisters)),
        ("the search without hints", verdict_with_hints(&history, PruningHintMode::None)),
        ("the stream", !is_refuted && stream.finish() == Verdict::Ok),
    ]
}

fn assert_agreement(seeds: std::ops::Range<u64>) {
    for seed in seeds {
        let verdicts = all_verdicts(seed);
        assert!(
            verdicts.iter().all(|(_, verdict)| *verdict == verdicts[0].1),
            "seed {seed}: the algorithms disagree: {verdicts:?}"
        );
    }
}

#[test]
fn all_algorithms_agree_on_small_histories() {
    assert_agreement(0..20_000);
}

/// `AGREEMENT_SEEDS=FROM..TO cargo test --release -p seedbed-checker --test checker agreement -- --ignored`; a
/// million without the variable.
#[test]
#[ignore = "takes minutes"]
fn all_algorithms_agree_on_a_million_histories() {
    let range = std::env::var("AGREEMENT_SEEDS").unwrap_or_else(|_| "0..1000000".to_owned());
    let (from, to) = range.split_once("..").expect("AGREEMENT_SEEDS should have the form FROM..TO");
    assert_agreement(
        from.parse().expect("AGREEMENT_SEEDS should hold two numbers")
            ..to.parse().expect("AGREEMENT_SEEDS should hold two numbers"),
    );
}
