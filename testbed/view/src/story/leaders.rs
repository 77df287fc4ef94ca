//! Terms, votes and leaders.

use std::collections::BTreeMap;

use contract::{Address, Epoch, GroupId, LogShape, Role};
use timeline::{Content, Detail, What};

use super::draft::Draft;
use super::rank::Importance;
use super::reaction::Reaction;
use crate::words::{names, seconds};

/// The longest chain of messages and writes that an election is followed back. ZAB's is the longest.
const ELECTION_HOPS: usize = 8;

/// Marks the steps that break a rule of elections.
pub(super) fn check(draft: &mut Draft<'_>) {
    let mut elected: BTreeMap<(GroupId, Epoch), usize> = BTreeMap::new();
    let mut leading: BTreeMap<(GroupId, Address), Epoch> = BTreeMap::new();
    // The last term in which each replica led or followed.
    let mut served: BTreeMap<(GroupId, Address), Epoch> = BTreeMap::new();
    for step in draft.all() {
        let reaction = &mut draft.steps[step];
        let Some(who) = reaction.who else { continue };
        if reaction.is_crash() {
            leading.retain(|(_, leader), _| *leader != who);
        }
        let Some(now) = reaction.new_standing() else { continue };
        leading.remove(&(now.group, who));
        if matches!(now.role, Role::Leader | Role::Follower)
            && let Some(last) = served.insert((now.group, who), now.epoch).filter(|last| now.epoch < *last)
            && reaction.before.is_some_and(|before| before.role == Role::Recovering)
        {
            reaction.suspect(format!(
                "{who} ends its recovery in {}, but it had served in {last} before its crash.",
                now.epoch
            ));
        }
        if let Some(before) =
            reaction.before.filter(|before| now.epoch < before.epoch && !reaction.is_recovery())
        {
            reaction.suspect(format!("{who}'s term goes back from {} to {}.", before.epoch, now.epoch));
            let entered = |it: &Reaction<'_>| it.before.is_some_and(|it| it.epoch < before.epoch);
            draft.last_of(who, 0..step, &entered).into_iter().for_each(|entered| draft.tell(entered, 1));
            draft.tell(step, 2);
        }
        if now.role != Role::Leader {
            continue;
        }
        for ((_, other), term) in leading.iter().filter(|((group, _), _)| *group == now.group) {
            let other = draft.timeline.names.of(*other);
            draft.steps[step].remarks.push(format!("{other} still acts as the leader of {term}."));
        }
        leading.insert((now.group, who), now.epoch);
        if let Some(first) = elected.insert((now.group, now.epoch), step)
            && let Some(other) = draft.steps[first].who
        {
            let at = seconds(draft.timeline, draft.steps[first].at);
            draft.steps[step]
                .suspect(format!("{who} leads {}, which {other} already led at {at}.", now.epoch));
            for won in [first, step] {
                tell_election(draft, won);
                check_votes(draft, won);
            }
        }
    }
}

/// Tells how the leader of a step won.
pub(super) fn tell_election(draft: &mut Draft<'_>, won: usize) {
    let winner = draft.steps[won].who;
    let mut step = won;
    for _ in 0..ELECTION_HOPS {
        let Some(parent) = draft.parent(step) else { break };
        step = parent;
        let reaction = &mut draft.steps[step];
        reaction.raise(Importance::Related);
        if reaction.who == winner && reaction.new_standing().is_some_and(|now| now.role == Role::Candidate) {
            break;
        }
    }
    draft.steps[won].raise(Importance::Evidence);
}

/// Marks what is wrong with an election that led to the failure.
pub(super) fn check_votes(draft: &mut Draft<'_>, won: usize) {
    let reaction = &draft.steps[won];
    let Some((who, now)) = reaction.who.zip(reaction.new_leader()) else { return };
    let has_reached = |node: &Address| {
        let mut states =
            draft.steps[..=won].iter().filter(|it| it.who == Some(*node)).filter_map(|it| it.after);
        states.any(|state| state.group == now.group && state.epoch >= now.epoch)
    };
    let reached = Vec::from_iter(draft.nodes().filter(has_reached));
    if draft.timeline.left_out == 0 && !draft.is_majority(won, &reached) {
        let why = format!(
            "{who} wins {}, but no majority has voted in it: only {} got that far.",
            now.epoch,
            names(&reached)
        );
        draft.steps[won].suspect(why);
        draft.tell(won, 2);
    }
    if let Some((voter, term)) = older_term(draft, won) {
        draft.steps[won]
            .suspect(format!("{who} wins {} with an answer that {voter} sent in {term}.", now.epoch));
    }
    // Without stable storage, a crash erases the promise that a vote stands for.
    let stood = draft.last_of(who, 0..won, &|it| it.new_standing().is_some()).unwrap_or(won);
    for step in stood..=won {
        if let Some(message) = draft.received(step).filter(|_| draft.steps[step].who == Some(who))
            && let (voter, Some(sent)) = (message.from, draft.step_of(message.sent))
            && let Some(back) = draft.last_of(voter, sent..won, &|it| {
                it.new_standing().is_some_and(|it| it.role == Role::Recovering)
            })
        {
            draft.steps[step].suspect(format!(
                "{who} counts this message towards {}, but {voter} crashed after sending it and lost its memory.",
                now.epoch
            ));
            [sent, back, won].into_iter().for_each(|step| draft.steps[step].raise(Importance::Evidence));
        }
    }
}

/// Marks a leader's risky use of its log in a step that led to the failure.
pub(super) fn check_leading(draft: &mut Draft<'_>, step: usize) {
    let (is_raft, is_chain) = (draft.timeline.protocol.contains("raft"), draft.has_log(LogShape::Chain));
    let reaction = &mut draft.steps[step];
    let Some(((who, before), after)) = reaction.who.zip(reaction.before).zip(reaction.after) else { return };
    if after.role != Role::Leader || !is_chain || !is_raft {
        return;
    }
    // See Raft §5.4.2 and its Figure 8. Other protocols first adopt old entries into their own term.
    let old = after.entry(after.commit()).filter(|entry| entry.epoch < after.epoch);
    if let Some(entry) = old.filter(|_| after.commit() > before.commit()) {
        reaction.suspect(format!(
            "{who} leads {} and commits the older entry {entry} by counting its copies (Raft §5.4.2).",
            after.epoch
        ));
    }
    let changes =
        reaction.details().any(|detail| matches!(detail, Detail::Stores(_, Content::Membership(_))));
    if changes
        && (old.is_some() || after.commit().0 == 0)
        && !matches!(reaction.cause, Some(What::Receive(_)))
    {
        reaction.suspect(format!(
            "{who} changes the membership before it has committed an entry of {}.",
            after.epoch
        ));
    }
}

/// The sender of a step's message and its term at the time, if the receiver is in a later term.
pub(super) fn older_term(draft: &Draft<'_>, step: usize) -> Option<(Address, Epoch)> {
    let (message, group) = (draft.received(step)?, draft.steps[step].group().unwrap_or_default());
    let then = draft.state(message.from, group, draft.parent(step)?)?.epoch;
    let is_known = draft.timeline.groups() == 1 || draft.steps[step].group().is_some();
    (is_known && then < draft.state(message.to, group, step)?.epoch).then_some((message.from, then))
}
