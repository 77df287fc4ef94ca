//! Follows the operations that a failure names through the servers.

use std::collections::{BTreeMap, BTreeSet};

use contract::{Address, Bytes, GroupId, LogShape, Role};
use timeline::{Content, Detail, What};

use super::draft::Draft;
use super::rank::Importance;
use super::reaction::{Reaction, Suspicion};
use super::sentence::stored;
use crate::words::{duration, names, quoted, seconds};

/// How far the answer of the failing operation is followed back. A round of ABD takes two hops.
const ANSWER_HOPS: usize = 6;
/// How many operations precede a second client's entry into a critical section.
const LOCK_OPERATIONS: usize = 5;

/// Tells these operations. The first is the one that failed.
pub(super) fn tell(draft: &mut Draft<'_>, operations: &[usize]) {
    let mut ends: BTreeMap<usize, (Option<usize>, Option<usize>)> = BTreeMap::new();
    for (step, reaction) in draft.steps.iter().enumerate() {
        for what in reaction.event_kinds(draft.timeline) {
            match what {
                What::Invoke(it) if operations.contains(it) => ends.entry(*it).or_default().0 = Some(step),
                What::Return(it) if operations.contains(it) => ends.entry(*it).or_default().1 = Some(step),
                _ => {}
            }
        }
    }
    for (operation, (invoked, returned)) in ends {
        [invoked, returned]
            .into_iter()
            .flatten()
            .for_each(|step| draft.steps[step].raise(Importance::Evidence));
        // A command answers some time after its input, so its steps have no parents. `guests/` tells its messages.
        if draft.timeline.guests.is_some() && draft.timeline.groups() == 0 {
            continue;
        }
        let is_culprit = operation == operations[0];
        let arrivals = invoked.map_or_else(Vec::new, |invoked| follow_request(draft, invoked));
        let Some(answered) = returned.and_then(|returned| draft.parent(returned)) else { continue };
        draft.steps[answered].raise(Importance::Evidence);
        let path = std::iter::successors(Some(answered), |step| draft.parent(*step)).take(ANSWER_HOPS);
        if is_culprit || draft.has_log(LogShape::None) {
            let path = Vec::from_iter(path.take_while(|step| Some(*step) > invoked));
            path.into_iter().for_each(|step| draft.tell(step, 0));
        }
        let appends = |step: &usize| stored(&draft.steps[*step]).next().is_some();
        let is_write =
            invoked.is_some_and(|invoked| command(draft, invoked).is_some()) || arrivals.iter().any(appends);
        let server = draft.steps[answered].who;
        if let Some(&arrived) =
            arrivals.iter().rfind(|it| **it <= answered && draft.steps[**it].who == server)
            && is_culprit
            && !is_write
        {
            check_read(draft, arrived, answered);
        }
    }
}

/// The operations that led a client into a critical section that another client holds.
pub(super) fn of_shared_lock(draft: &mut Draft<'_>) -> Vec<usize> {
    let shared = draft.all().find_map(|step| {
        draft.steps[step]
            .details()
            .find_map(|it| if let Detail::SharesLock(other) = it { Some((step, *other)) } else { None })
    });
    let Some((step, other)) = shared else { return Vec::new() };
    let (at, who) = (draft.steps[step].at, draft.steps[step].who.unwrap_or(other));
    draft.steps[step].hint(Suspicion::Weak, format!("{who} now holds a lock that {other} has not released."));
    let operations = draft.timeline.operations.iter().enumerate().rev();
    operations.filter(|(_, it)| it.invoked < at).take(LOCK_OPERATIONS).map(|(index, _)| index).collect()
}

/// The bytes that an invocation's request has in a log.
fn command<'a>(draft: &Draft<'a>, invoked: usize) -> Option<&'a Bytes> {
    draft.sent(invoked).find_map(|message| message.request()?.command.as_ref())
}

/// Tells where a request is proposed and committed. Returns the steps in which it arrives.
fn follow_request(draft: &mut Draft<'_>, invoked: usize) -> Vec<usize> {
    let id = draft.sent(invoked).find_map(|it| Some((it.from, it.request()?.seq)));
    let is_it = |step: &usize| {
        let retried = draft.received(*step).and_then(|it| Some((it.from, it.request()?.seq)));
        draft.parent(*step) == Some(invoked) || id.is_some() && retried == id
    };
    let arrivals = Vec::from_iter((invoked..draft.steps.len()).filter(is_it));
    // A redirection changes nothing, and the retries between the first and the last say nothing new.
    let acts = |step: &&usize| {
        draft.steps[**step].after.is_some() || draft.sent(**step).any(|it| matches!(it.to, Address::Node(_)))
    };
    for step in [arrivals.iter().find(acts), arrivals.iter().rfind(acts)].into_iter().flatten() {
        draft.tell(*step, 0);
    }
    let Some(own) = command(draft, invoked) else { return arrivals };
    let (mut newest, mut stamped, mut first) = (None, None, None);
    for step in draft.all() {
        for note in draft.steps[step].notes.clone() {
            let Detail::Commits(mark, Content::Command(command)) = &note.detail else { continue };
            if newest >= Some(mark.index) {
                continue;
            }
            newest = Some(mark.index);
            let earlier = stamped.replace(command.proposed_at);
            if command.data != *own {
                continue;
            }
            let request = draft.content(&Content::Command(command.clone()));
            if let Some(first) = first {
                let why = format!("{request} was retried, and is committed twice: as {first} and as {mark}.");
                draft.steps[step].hint(Suspicion::Weak, why);
            }
            first.get_or_insert(*mark);
            if let Some(earlier) = earlier.filter(|earlier| *earlier > command.proposed_at) {
                let [own, earlier] = [command.proposed_at, earlier].map(|at| seconds(draft.timeline, at));
                let why = format!(
                    "{request} carries the leader's clock, {own}. The entry before it carries a later time, {earlier}."
                );
                draft.steps[step].hint(Suspicion::Weak, why);
            }
        }
    }
    arrivals
}

/// Marks a leader that answers a read without knowing that its state is current.
fn check_read(draft: &mut Draft<'_>, arrived: usize, answered: usize) {
    let group = GroupId(0);
    let (Some(who), Some(client)) = (draft.steps[answered].who, draft.received(arrived).map(|it| it.from))
    else {
        return;
    };
    let Some(own) = draft.state(who, group, answered).filter(|own| own.role == Role::Leader) else { return };
    let peer = |step: usize| {
        draft
            .received(step)
            .filter(|it| it.to == who && matches!(it.from, Address::Node(_)))
            .map(|it| it.from)
    };
    let heard =
        Vec::from_iter(draft.nodes().filter(|node| (arrived..=answered).any(|it| peer(it) == Some(*node))));
    let last_heard = (0..=answered).rfind(|step| peer(*step).is_some());
    let successor =
        (0..answered).rfind(|it| draft.steps[*it].new_leader().is_some_and(|it| it.epoch > own.epoch));
    if !draft.is_majority(answered, &[&heard[..], &[who]].concat()) {
        let ago = |step: usize| duration(draft.steps[answered].at.since(draft.steps[step].at));
        let round = last_heard.and_then(|heard| {
            let asked = draft.parent(draft.parent(heard)?).filter(|it| draft.steps[*it].who == Some(who))?;
            Some(format!(" Its last round began {} ago, and was answered {} ago.", ago(asked), ago(heard)))
        });
        let why = match heard.is_empty() {
            true => {
                format!(
                    "{who} answers without asking its peers, which is safe only under a valid lease.{}",
                    round.unwrap_or_default()
                )
            }
            false => {
                format!("{who} answers after hearing from only {}, which makes no majority.", names(&heard))
            }
        };
        let suspicion = if successor.is_some() { Suspicion::Strong } else { Suspicion::Weak };
        draft.steps[answered].hint(suspicion, why);
        if let Some(step) = last_heard.filter(|_| heard.is_empty()) {
            draft.tell(step, 2);
        }
    }
    if let Some(step) = successor
        && let Some((leader, now)) = draft.steps[step].who.zip(draft.steps[step].after)
    {
        let why = format!(
            "{who} answers {client} as leader of {}, but {leader} was elected in {}.",
            own.epoch, now.epoch
        );
        draft.steps[answered].suspect(why);
        draft.steps[step].raise(Importance::Evidence);
    } else if draft.has_log(LogShape::Chain)
        && own.commit() < own.last
        && own.entry(own.commit()).is_none_or(|entry| entry.epoch < own.epoch)
    {
        draft.steps[answered].suspect(format!(
            "{who} answers before it has committed an entry of {}. Its commit index {} may be out of date.",
            own.epoch,
            own.commit()
        ));
    }
}

/// Tells the messages about the failing key, in a protocol that decides each key on its own.
pub(super) fn tell_key(draft: &mut Draft<'_>) {
    let key_of = |draft: &Draft<'_>, step| {
        draft.received(step).into_iter().chain(draft.sent(step)).find_map(|it| it.key().cloned())
    };
    let told = Vec::from_iter(draft.all().filter(|step| draft.steps[*step].rank >= Importance::Related));
    let Some(key) = told.iter().rev().find_map(|step| key_of(draft, *step)) else { return };
    // The paths of named operations are told already, so only the writes are missing.
    let has_operations = draft.timeline.blame.as_ref().is_some_and(|blame| !blame.culprits.is_empty());
    let (mut seen, mut writers) = (BTreeSet::new(), BTreeSet::new());
    for step in if has_operations { told[0] } else { 0 }..draft.steps.len() {
        let Some(who) = draft.steps[step].who.filter(|_| key_of(draft, step).as_ref() == Some(&key)) else {
            continue;
        };
        if draft.steps[step].event_kinds(draft.timeline).any(|what| matches!(what, What::Write(_))) {
            writers.insert(who);
            draft.steps[step].raise(if has_operations { Importance::Related } else { Importance::Evidence });
            continue;
        }
        // A message to the node itself or a repeated answer says nothing new.
        let from = draft.received(step).map(|it| it.from).filter(|from| *from != who && !has_operations);
        let Some((from, answer)) = from.zip(draft.sent(step).next()) else { continue };
        let (is_reply, answer) =
            (answer.to == from && draft.sent(step).count() == 1, draft.timeline.message(answer.text));
        if !seen.insert((who, answer.clone())) {
            continue;
        }
        draft.tell(step, 0);
        if let Some(crash) = draft.last_of(who, step..draft.steps.len(), &Reaction::is_crash)
            && is_reply
            && !writers.contains(&who)
        {
            let why =
                format!("{who} sends {} but writes nothing about {key}, and later crashes.", quoted(answer));
            draft.steps[step].hint(Suspicion::Weak, why);
            draft.steps[crash].raise(Importance::Evidence);
        }
    }
}
