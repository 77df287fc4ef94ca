//! Reduces a violation to the few operations that it needs.
//!
//! Relaxing an operation can remove a violation, but never adds one. An observer is relaxed by removing it. A writer
//! cannot be removed, because its observers would then see a value that nobody wrote. It becomes *optional* instead,
//! like an operation of unknown outcome. The *core* remains when nothing more can be relaxed: relaxing any one of its
//! operations allows an order.
//!
//! The candidates are the operations that the reason names, the possible writers of the failing operation's value, and
//! a growing set of nearby operations. If these have an order, the optional writers in it were relaxed too far. They
//! are restored and the check repeats, until there is no order or one that needs none of them (counterexample-guided
//! abstraction refinement: Clarke et al., 2000).
//!
//! # Limits
//!
//! Minimisation has its own step budget. An operation is kept if its check runs out of steps. If no minimal core is
//! found, the violation is reported with a reason but without a core.
//!
//! Of 1 000 generated violations, 988 get a core (`VIOLATIONS=1000 cargo test -p seedbed-checker --test checker
//! explanations`). The other 12 run out of steps. They have few distinct values, mixed by appends, compare-and-sets or
//! scans.

use crate::collections::sorting;
use crate::linearizability::{Search, Status};
use crate::parts::{NEVER, Operation, Part};
use crate::register::interned::InternedRegister;
use crate::register::reads_from::RegisterHistory;
use crate::register::zones::{RegisterChecker, RegisterVerdict};
use crate::search::windows;
use crate::spec::{Content, Decided, Helpers, Keys, RegisterOp, Spec};

/// How many nearby operations are candidates in each round.
const NEAR: [usize; 4] = [0, 8, 32, 128];
/// How many possible writers of the failing operation's value are kept at first.
const SOURCES_MAX: usize = 256;
/// The step limit of one search.
const SEARCH_STEPS: u64 = 16_000;
/// The step limit of a search in which optional operations may repeat. It ends soon or never.
const REPEATS_STEPS: u64 = 2_000;
/// The step limit of all searches together.
const STEPS_MAX: u64 = 200_000;
/// After this many steps, even checks that need no search stop.
const CHECKS_STEPS_MAX: u64 = 4 * STEPS_MAX;
/// How many pairs of an answer and a candidate writer count as one step.
const PAIRS_PER_STEP: usize = 1024;
/// How many optional writers may matter at most.
const OPTIONAL_MAX: usize = 512;

/// The operations that a violation needs, as indices into its part.
pub(crate) struct ViolationCore {
    /// The operations that cannot be relaxed, sorted.
    pub(crate) kept: Vec<usize>,
    /// The other writers that these observed.
    pub(crate) observed: Vec<usize>,
    /// Whether every relevant check finished within the budget.
    pub(crate) is_minimal: bool,
}

/// The result of one check.
enum LinearizabilityResult {
    Refuted,
    /// Holds the order, if known, as indices into the checked part.
    HasOrder(Vec<usize>),
    Unsure,
}

/// The core of the violation that the answered operation `failing` completes. Later returns are excluded. `named` lists
/// the operations in the reason, and `near` the surrounding ones, nearest first.
pub(crate) fn core<S: Spec>(
    part: &Part<'_, S>,
    initial: &S,
    failing: usize,
    named: &[usize],
    near: &[usize],
) -> Option<ViolationCore> {
    let writers = writers(part, failing);
    let sources = sources(part, failing, &writers);
    let mut kept = vec![failing];
    let add = |kept: &mut Vec<usize>, more: &[usize]| {
        for at in more.iter().filter(|at| **at < failing) {
            if !kept.contains(at) {
                kept.push(*at);
            }
        }
    };
    add(&mut kept, named);
    add(&mut kept, &sources[..sources.len().min(SOURCES_MAX)]);
    let mut asked = 0;
    let mut steps = 0;
    for length in NEAR {
        add(&mut kept, &near[..near.len().min(length)]);
        while kept.len() > asked && steps < STEPS_MAX {
            asked = kept.len();
            let optional = useful(part, &kept, &writers, &mut steps);
            if optional.len() > OPTIONAL_MAX {
                break;
            }
            match check(&relaxed(part, &kept, &optional), initial, &mut steps) {
                LinearizabilityResult::Refuted => {
                    return Some(minimised(part, initial, kept, optional, &mut steps));
                }
                LinearizabilityResult::HasOrder(order) => {
                    let unknown = unknown(part, &kept, &optional);
                    let used = order.into_iter().filter_map(|index| index.checked_sub(asked));
                    let used: Vec<usize> = used.map(|index| unknown[index]).collect();
                    add(&mut kept, &used);
                }
                LinearizabilityResult::Unsure => {}
            }
        }
    }
    None
}

/// [`core`](fn@core) for an interned register. This function is not generic, so that crates with their own models do
/// not compile it again.
pub(crate) fn register_core(
    part: &Part<'_, InternedRegister>,
    failing: usize,
    named: &[usize],
    near: &[usize],
) -> Option<ViolationCore> {
    core(part, &InternedRegister::START, failing, named, near)
}

/// Relaxes as much as possible, large pieces first.
fn minimised<S: Spec>(
    part: &Part<'_, S>,
    initial: &S,
    mut kept: Vec<usize>,
    mut optional: Vec<usize>,
    steps: &mut u64,
) -> ViolationCore {
    let may_write = |at: &usize| !S::is_read(part.operations[*at].op, part.operations[*at].ret);
    let mut piece = (kept.len() / 2).max(1);
    let mut is_minimal = true;
    loop {
        // Try to drop the constraints of the operations at the end of `kept` first, because the violation is least
        // likely to depend on them. `kept[0]` is the failing operation and is never dropped.
        let mut end = kept.len();
        while end > 1 {
            if *steps >= CHECKS_STEPS_MAX {
                is_minimal = false;
                break;
            }
            let start = end.saturating_sub(piece).max(1);
            let mut fewer = kept.clone();
            let gone: Vec<usize> = fewer.drain(start..end).collect();
            let mut more = optional.clone();
            more.extend(gone.into_iter().filter(may_write));
            let more = useful(part, &fewer, &more, steps);
            match check(&relaxed(part, &fewer, &more), initial, steps) {
                LinearizabilityResult::Refuted => (kept, optional) = (fewer, more),
                LinearizabilityResult::HasOrder(_) => {}
                LinearizabilityResult::Unsure => is_minimal &= piece > 1,
            }
            end = start;
        }
        if piece == 1 {
            break;
        }
        piece = (piece / 4).max(1);
    }
    kept.sort_unstable();
    let observed = observed(part, initial, &kept, &optional);
    ViolationCore { kept, observed, is_minimal }
}

/// The possible writers invoked before the failing operation returned, in invocation order.
fn writers<S: Spec>(part: &Part<'_, S>, failing: usize) -> Vec<usize> {
    let end = part.operations[failing].end;
    let is_writer = |at: &usize| {
        let operation = &part.operations[*at];
        operation.call < end && !S::is_read(operation.op, operation.ret)
    };
    let calls: Vec<u32> = part.intervals().into_iter().map(|interval| interval.call).collect();
    sorting::sorted(&calls).into_iter().map(|at| at as usize).filter(is_writer).collect()
}

/// The part in which only the operations in `kept` were answered, and those in `optional` may have taken
/// effect.
fn relaxed<'h, S: Spec>(part: &Part<'h, S>, kept: &[usize], optional: &[usize]) -> Part<'h, S> {
    let answered = in_order(kept);
    let unknown = unknown(part, kept, optional);
    let mut operations = Vec::with_capacity(answered.len() + unknown.len());
    for at in answered.iter().chain(&unknown) {
        let mut operation = part.operations[*at];
        if operations.len() >= answered.len() {
            (operation.ret, operation.end) = (None, NEVER);
        }
        operations.push(operation);
    }
    Part::new(part.keys.clone(), operations, answered.len())
}

/// The indices of [`relaxed`]'s answered operations. Sorting by index sorts them by return.
fn in_order(kept: &[usize]) -> Vec<usize> {
    let mut kept = kept.to_vec();
    kept.sort_unstable();
    kept
}

/// The indices of [`relaxed`]'s optional operations, in invocation order.
fn unknown<S: Spec>(part: &Part<'_, S>, kept: &[usize], optional: &[usize]) -> Vec<usize> {
    let kept = in_order(kept);
    let mut unknown: Vec<usize> =
        optional.iter().copied().filter(|at| kept.binary_search(at).is_err()).collect();
    sorting::sort_by(&mut unknown, |at| part.operations[*at].call);
    unknown
}

/// The optional writers that can affect an answer in [`relaxed`], in invocation order. Among equal overwrites, only the
/// earliest are kept, one per answer.
fn useful<S: Spec>(part: &Part<'_, S>, kept: &[usize], optional: &[usize], steps: &mut u64) -> Vec<usize> {
    *steps += (kept.len() * optional.len() / PAIRS_PER_STEP) as u64;
    let (relaxed, useful) = helpers(part, kept, optional);
    let unknown = unknown(part, kept, optional);
    let mut nth = vec![0; unknown.len()];
    for (index, previous_equal) in windows::equal_predecessors(&relaxed).into_iter().enumerate() {
        nth[index] = previous_equal.map_or(0, |previous_equal| nth[previous_equal as usize] + 1);
    }
    let overwrites = |at: usize| {
        matches!(
            S::register_op(part.operations[at].op, None),
            Some(RegisterOp::Write(_) | RegisterOp::Swap { .. })
        )
    };
    let mut nth = unknown.into_iter().zip(nth).peekable();
    let is_early = |at: &usize| {
        while nth.next_if(|(other, _)| other != at).is_some() {}
        let (_, nth) = nth.next().expect("each selected write should be in the list of optional writes");
        nth < kept.len() || !overwrites(*at)
    };
    useful.into_iter().filter(is_early).collect()
}

/// [`relaxed`], and its optional writers that can matter to an answer, in the order of invocation.
fn helpers<'h, S: Spec>(part: &Part<'h, S>, kept: &[usize], optional: &[usize]) -> (Part<'h, S>, Vec<usize>) {
    let relaxed = relaxed(part, kept, optional);
    let mut matters = vec![false; relaxed.operations.len() - relaxed.answered];
    for target in 0..relaxed.answered {
        let Helpers { each, alike } = S::helpers(&relaxed, target);
        each.into_iter().chain(alike).for_each(|helper| matters[helper - relaxed.answered] = true);
    }
    let unknown = unknown(part, kept, optional).into_iter().zip(matters);
    let useful = unknown.filter(|(_, matters)| *matters).map(|(at, _)| at).collect();
    (relaxed, useful)
}

/// The possible writers of the value that an operation observed.
fn sources<S: Spec>(part: &Part<'_, S>, reader: usize, writers: &[usize]) -> Vec<usize> {
    let Operation { op, ret, .. } = part.operations[reader];
    match (S::register_op(op, ret), &seen(part, reader)[..]) {
        (Some(_), [(key, seen)]) => {
            writers.iter().copied().filter(|at| may_leave(part, *at, key, *seen)).collect()
        }
        _ => helpers(part, &[reader], writers).1,
    }
}

/// The keys and contents that an operation observed, if the keys are registers.
fn seen<'h, S: Spec>(part: &Part<'h, S>, reader: usize) -> Vec<(S::Key, Content<'h>)> {
    let Operation { op, ret, .. } = part.operations[reader];
    match S::keys(op) {
        Keys::One(key) => match S::register_op(op, ret) {
            Some(RegisterOp::Read(seen) | RegisterOp::Swap { old: seen, .. }) => vec![(key.clone(), seen)],
            _ => Vec::new(),
        },
        Keys::Range { .. } | Keys::All => ret.and_then(|ret| S::shown(op, ret)).unwrap_or_default(),
    }
}

/// Whether an operation may leave a register with a content.
fn may_leave<S: Spec>(part: &Part<'_, S>, at: usize, key: &S::Key, left: Content<'_>) -> bool {
    let Operation { op, ret, .. } = part.operations[at];
    S::keys(op) == Keys::One(key)
        && match (S::register_op(op, ret).or_else(|| S::register_op(op, None)), left) {
            (Some(RegisterOp::Write(content) | RegisterOp::Swap { new: content, .. }), _) => content == left,
            (Some(RegisterOp::Append(added)), Content::Bytes(left)) => left.ends_with(added),
            _ => false,
        }
}

/// For each value that `kept` observed but cannot have written, the last optional writer invoked in time.
fn observed<S: Spec>(part: &Part<'_, S>, initial: &S, kept: &[usize], optional: &[usize]) -> Vec<usize> {
    let mut observed = Vec::new();
    for reader in kept {
        for (key, seen) in seen(part, *reader) {
            let may_be = |at: &usize| {
                let is_in_time = part.operations[*at].call < part.operations[*reader].end;
                at != reader && is_in_time && may_leave(part, *at, &key, seen)
            };
            if initial.register(&key) == Some(seen) || kept.iter().any(may_be) {
                continue;
            }
            let last = optional.iter().copied().filter(may_be).max_by_key(|at| part.operations[*at].call);
            observed.extend(last.filter(|at| !observed.contains(at)));
        }
    }
    observed
}

/// Whether there is an order.
fn check<S: Spec>(part: &Part<'_, S>, initial: &S, steps: &mut u64) -> LinearizabilityResult {
    *steps += part.operations.len() as u64;
    if let Some(register) = RegisterHistory::of(part, initial) {
        let intervals = part.intervals();
        let zones = RegisterChecker::new(&intervals, part.answered, register.claims());
        match zones.map_or(RegisterVerdict::Unsure, RegisterChecker::decide) {
            RegisterVerdict::Linearizable => return LinearizabilityResult::HasOrder(Vec::new()),
            RegisterVerdict::Proposed(order) if part.is_explained(initial, &order) => {
                return LinearizabilityResult::HasOrder(indices(order));
            }
            RegisterVerdict::Refuted(_) => return LinearizabilityResult::Refuted,
            RegisterVerdict::Misguessed(zones) => {
                if zones.refute_without_guesses().is_some() {
                    return LinearizabilityResult::Refuted;
                }
            }
            RegisterVerdict::Proposed(_) | RegisterVerdict::Unsure => {}
        }
    }
    match S::decided(part, initial) {
        Some(Decided::Ordered(order)) => return LinearizabilityResult::HasOrder(indices(order)),
        Some(Decided::Refuted { .. }) => return LinearizabilityResult::Refuted,
        None => {}
    }
    // Try a cheaper search first, in which a write of unknown outcome may take effect many times. If that search finds
    // no order, none exists. If it finds an order, the order is usually valid without the repeated writes. Only
    // registers use this search, because repeated writes give a list or a queue an unbounded number of states.
    let is_bounded = part.keys.iter().all(|key| initial.register(key).is_some());
    if is_bounded {
        match searched(Search::with_repeats(part, initial), REPEATS_STEPS, steps) {
            LinearizabilityResult::Refuted => return LinearizabilityResult::Refuted,
            LinearizabilityResult::HasOrder(order) => {
                if let Some(order) = each_once(part, order).filter(|order| part.is_explained(initial, order))
                {
                    return LinearizabilityResult::HasOrder(indices(order));
                }
            }
            LinearizabilityResult::Unsure => {}
        }
    }
    searched(Search::new(part, initial), SEARCH_STEPS, steps)
}

/// Runs a search within the budget.
fn searched<S: Spec>(
    mut search: Search<'_, '_, S>,
    steps_max: u64,
    steps: &mut u64,
) -> LinearizabilityResult {
    if *steps >= STEPS_MAX {
        return LinearizabilityResult::Unsure;
    }
    let status = search.run(steps_max);
    *steps += search.steps();
    match status {
        Status::Refuted => LinearizabilityResult::Refuted,
        Status::Linearizable => LinearizabilityResult::HasOrder(search.longest()),
        Status::Paused => LinearizabilityResult::Unsure,
    }
}

fn indices(order: Vec<u32>) -> Vec<usize> {
    order.into_iter().map(|index| index as usize).collect()
}

/// Replaces each repeat of an operation of unknown outcome with an unused equal one. `None` if there are too few.
fn each_once<S: Spec>(part: &Part<'_, S>, order: Vec<usize>) -> Option<Vec<u32>> {
    let mut next = vec![None; part.operations.len()];
    for (index, previous_equal) in (part.answered..).zip(windows::equal_predecessors(part)) {
        if let Some(previous_equal) = previous_equal {
            next[part.answered + previous_equal as usize] = Some(index);
        }
    }
    let mut is_used = vec![false; part.operations.len()];
    let once = |mut index: usize| {
        while std::mem::replace(&mut is_used[index], true) {
            index = next[index]?;
        }
        Some(index as u32)
    };
    order.into_iter().map(once).collect()
}
