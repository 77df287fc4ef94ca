//! Finds the log entry on which replicas disagree, and follows it from its proposal to its loss.

use std::collections::BTreeMap;

use contract::{Address, Epoch, GroupId, Index, LogShape, Mark, Role};
use timeline::{Content, Detail, Holding, What};

use super::draft::Draft;
use super::leaders;
use super::rank::Importance;
use super::reaction::{Reaction, Suspicion};
use super::sentence::stored;
use crate::words::{listed, names, quoted, seconds};

/// The first commit of an index.
#[derive(Clone, Copy)]
struct Commit<'a> {
    step: usize,
    by: Address,
    /// The term of that node.
    term: Epoch,
    mark: Mark,
    content: &'a Content,
}

type Commits<'a> = BTreeMap<(GroupId, Index), Commit<'a>>;

/// The step in which a disagreement arises, with its group and index.
type Dispute = (usize, GroupId, Index);

pub(super) fn tell(draft: &mut Draft<'_>) {
    let commits = first_commits(draft);
    let dispute = draft.all().find_map(|step| contradicts(draft, &commits, step));
    let dispute = dispute
        .or_else(|| altered(draft))
        .or_else(|| draft.all().find_map(|step| drops(draft, &commits, step)));
    let Some((disputed, group, index)) = dispute.or_else(|| divergence(draft)) else { return };
    draft.focus = Some(index);
    let commit = commits.get(&(group, index)).copied();
    let touches = Vec::from_iter(draft.all().filter(|step| touches(&draft.steps[*step], group, index)));
    for &step in &touches {
        draft.tell(step, 0);
        check_acceptance(draft, step, group, index);
        if drops(draft, &commits, step).is_some() {
            draft.tell(step, 1);
            draft.check_overtaking(step);
        }
    }
    if let Some(commit) = commit {
        tell_commit(draft, group, commit);
    }
    draft.steps[disputed].raise(Importance::Evidence);
    draft.tell(disputed, 1);

    let from = touches.first().map_or(disputed, |first| disputed.min(*first));
    let is_election = |step: &usize| draft.steps[*step].new_leader().is_some_and(|now| now.group == group);
    let elections = Vec::from_iter((from..draft.steps.len()).filter(is_election));
    for &won in &elections {
        draft.tell(won, 0);
        leaders::check_votes(draft, won);
    }
    if let Some(&won) = elections.iter().rfind(|won| **won <= disputed && **won > from) {
        leaders::tell_election(draft, won);
        tell_past(draft, won, from, index);
        if let Some(&earlier) = elections.iter().rfind(|earlier| **earlier < won && **earlier > from) {
            tell_synchronisation(draft, earlier, won, index);
        }
        if let Some((voter, commit)) = draft.received(won).map(|it| it.from).zip(commit)
            && let Some(state) =
                draft.state(voter, group, won).filter(|it| it.entry(index) == Some(commit.mark))
        {
            let last = state.name(state.last);
            draft.steps[won]
                .remarks
                .push(format!("Its voter {voter} has entry {}, and a log up to {last}.", commit.mark));
        }
    }
    // Quorums depend on the membership, so the changes that leaders propose meanwhile matter too.
    let changes = draft.memberships.iter().map(|(step, _)| *step);
    let proposed = |step: &usize| {
        draft.steps[*step].after.is_some_and(|it| it.role == Role::Leader && it.group == group)
    };
    for step in Vec::from_iter(changes.filter(|step| *step >= from).filter(proposed)) {
        draft.tell(step, 0);
    }
}

fn first_commits<'a>(draft: &Draft<'a>) -> Commits<'a> {
    let mut commits = Commits::new();
    for (step, reaction) in draft.steps.iter().enumerate() {
        for note in &reaction.notes {
            if let Detail::Commits(mark, content) = &note.detail {
                commits.entry((note.group, mark.index)).or_insert_with(|| {
                    let term =
                        draft.state(note.who, note.group, step).map_or(mark.epoch, |state| state.epoch);
                    Commit { step, by: note.who, term, mark: *mark, content }
                });
            }
        }
    }
    commits
}

fn lacks(holding: &Holding, mark: Mark) -> bool {
    holding.last < mark.index || holding.entry(mark.index).is_some_and(|own| own != mark)
}

/// Marks a step that commits or proposes another entry than the committed one, or elects a leader without it.
fn contradicts(draft: &mut Draft<'_>, commits: &Commits<'_>, step: usize) -> Option<Dispute> {
    let (reaction, is_chain) = (&draft.steps[step], draft.has_log(LogShape::Chain));
    let (who, group) = reaction.who.zip(reaction.group())?;
    let committed = |it: &Commit<'_>| {
        let at = seconds(draft.timeline, draft.steps[it.step].at);
        format!("{} committed {} as {} at {at}", it.by, draft.content(it.content), it.mark)
    };
    let conflict = reaction.details().find_map(|detail| {
        let (verb, mark, content) = match detail {
            Detail::Commits(mark, content) => ("commits", mark, content),
            Detail::Stores(mark, content) if !is_chain => ("accepts", mark, content),
            _ => return None,
        };
        let first = commits.get(&(group, mark.index))?;
        let differs = !content.is_like(first.content) || is_chain && *mark != first.mark;
        // An acceptor may well accept the value of a lower ballot that was never chosen.
        let counts = verb == "commits" || mark.epoch >= first.mark.epoch;
        let why = || {
            let own = draft.content(content);
            let again = if own == draft.content(first.content) { "another proposal of " } else { "" };
            format!("{who} {verb} {again}{own} as {mark}, but {}.", committed(first))
        };
        (differs && counts).then(|| (mark.index, why()))
    });
    let (index, why) = conflict.or_else(|| {
        let now = reaction.new_leader().filter(|_| is_chain)?;
        let earlier = commits.range((group, Index::ZERO)..=(group, Index(u64::MAX))).rev().map(|(_, it)| it);
        let earlier = earlier.filter(|it| it.step < step && it.term <= now.epoch);
        let first = earlier.take_while(|it| lacks(now, it.mark)).last()?;
        Some((
            first.mark.index,
            format!("{who} leads {} without entry {}: {}.", now.epoch, first.mark, committed(first)),
        ))
    })?;
    // This step is the symptom. Any other suspicious step is a better guess at the cause.
    draft.steps[step].hint(Suspicion::Weak, why);
    Some((step, group, index))
}

/// Marks a step in which a running node deletes a committed entry.
fn drops(draft: &mut Draft<'_>, commits: &Commits<'_>, step: usize) -> Option<Dispute> {
    let is_chain = draft.has_log(LogShape::Chain);
    let reaction = &draft.steps[step];
    let ((who, before), after) = reaction.who.zip(reaction.before).zip(reaction.after)?;
    let index = before.first_dropped_by(after).filter(|_| is_chain && !reaction.is_recovery())?;
    let commit = commits.get(&(after.group, index)).filter(|it| before.entry(index) == Some(it.mark))?;
    // A follower that obeys a leader without the entry is right to do so. An earlier step went wrong.
    let obeys = draft.steps[..step].iter().any(|it| it.new_leader().is_some() && !it.bends.is_empty());
    let suspicion = if after.last < index && !obeys { Suspicion::Strong } else { Suspicion::Weak };
    let reaction = &mut draft.steps[step];
    if reaction.bends.is_empty() {
        let tense = if commit.step < step { "has committed" } else { "commits later" };
        reaction
            .hint(suspicion, format!("{who} deletes entry {}, which {} {tense}.", commit.mark, commit.by));
    }
    Some((step, after.group, index))
}

/// Marks a recovery that loads an entry with another content than the node had stored.
fn altered(draft: &mut Draft<'_>) -> Option<Dispute> {
    let mut stored: BTreeMap<_, Vec<&Content>> = BTreeMap::new();
    let mut notes =
        draft.steps.iter().enumerate().flat_map(|(step, it)| it.notes.iter().map(move |note| (step, *note)));
    let (step, note, mark) = notes.find_map(|(step, note)| match &note.detail {
        Detail::Stores(mark, content) => {
            stored.entry((note.who, note.group, *mark)).or_default().push(content);
            None
        }
        Detail::Loads(mark, content) => {
            let is_new = !stored.get(&(note.who, note.group, *mark))?.iter().any(|old| old.is_like(content));
            is_new.then_some((step, note, *mark))
        }
        _ => None,
    })?;
    let why =
        format!("{} loads entry {mark} with other bytes than it wrote, and notices no damage.", note.who);
    draft.steps[step].suspect(why);
    Some((step, note.group, mark.index))
}

/// The first index at which the logs of the two nodes in the failure differ.
fn divergence(draft: &mut Draft<'_>) -> Option<Dispute> {
    let step = draft.failing();
    let (who, group) = (draft.steps[step].who?, draft.steps[step].group().unwrap_or_default());
    let peer =
        draft.accused().into_iter().chain(draft.received(step).map(|it| it.from)).find(|it| *it != who)?;
    let (own, other) = (draft.state(who, group, step)?, draft.state(peer, group, step)?);
    let index = [own.first_dropped_by(other), other.first_dropped_by(own)].into_iter().flatten().min()?;
    // A follower that merely lags is no disagreement.
    if draft.has_suspect() || other.last < index && draft.steps.last().is_some_and(|last| last.who.is_none())
    {
        return None;
    }
    let [own, other] =
        [own, other].map(|it| it.entry(index).map_or("nothing".to_owned(), |mark| mark.to_string()));
    draft.steps[step].remarks.push(format!("At index {index}, {who} has {own} and {peer} has {other}."));
    Some((step, group, index))
}

/// Whether a reaction changes what its node holds at an index.
fn touches(reaction: &Reaction<'_>, group: GroupId, index: Index) -> bool {
    let changes = reaction.before.zip(reaction.after).is_some_and(|(before, after)| {
        (before.last < index) != (after.last < index)
            || before.entry(index).zip(after.entry(index)).is_some_and(|(old, new)| old != new)
    });
    let stores = reaction.details().any(|it| matches!(it, Detail::Stores(mark, _) if mark.index == index));
    reaction.group() == Some(group) && (changes || stores)
}

/// Tells a commit, and which nodes held the entry then.
fn tell_commit(draft: &mut Draft<'_>, group: GroupId, Commit { step, by, mark, .. }: Commit<'_>) {
    let (mut holders, mut others) = (Vec::new(), Vec::new());
    for node in draft.nodes() {
        match draft.state(node, group, step) {
            Some(state) if !lacks(state, mark) && state.written() < mark.index => {
                others.push(format!("{node} is still writing it"));
            }
            Some(state) if !lacks(state, mark) && state.entry(mark.index).is_some() => holders.push(node),
            state => others.push(match state.and_then(|state| state.entry(mark.index)) {
                Some(own) => format!("{node} has {own} there"),
                None => format!("{node} lacks it"),
            }),
        }
    }
    let others = if others.is_empty() { String::new() } else { format!("; {}", listed(&others)) };
    let held = format!("{mark} is stored on {}{others}.", names(&holders));
    match draft.is_majority(step, &holders) {
        true => draft.steps[step].remarks.push(format!("Entry {held}")),
        false => draft.steps[step].suspect(format!("{by} commits without a majority: entry {held}")),
    }
    draft.steps[step].raise(Importance::Evidence);
    draft.tell(step, 2);
}

/// Marks a Paxos acceptor that breaks its promise, and a proposer that ignores the value of the highest ballot.
fn check_acceptance<'a>(draft: &mut Draft<'a>, step: usize, group: GroupId, index: Index) {
    let reaction = &draft.steps[step];
    let accepted = reaction.details().find_map(|detail| match detail {
        Detail::Accepts(mark) if mark.index == index => Some(*mark),
        _ => None,
    });
    let Some((who, mark)) = reaction.who.zip(accepted) else { return };
    let enters =
        |it: &Reaction<'_>| it.new_standing().is_some_and(|now| now.group == group && now.epoch > mark.epoch);
    if let Some(promised) = draft.last_of(who, 0..step, &enters)
        && let Some(promise) = draft.steps[promised].after
    {
        let why = format!(
            "{who} accepts slot {index} in ballot {}, although it has promised {}.",
            mark.epoch, promise.epoch
        );
        draft.steps[step].suspect(why);
        draft.steps[promised].raise(Importance::Evidence);
    }
    if mark.epoch.owner().map(Address::from) != Some(who) {
        return;
    }
    let value = |reaction: &Reaction<'a>| stored(reaction).find(|(mark, _)| mark.index == index);
    let earlier = draft.nodes().filter_map(|node| {
        let last = draft.last_of(node, 0..step, &|it| it.group() == Some(group) && value(it).is_some())?;
        let ((own, old), (_, new)) = value(&draft.steps[last]).zip(value(&draft.steps[step]))?;
        let which = if old.is_like(new) { "this" } else { "another" };
        Some(format!("{node} had accepted {which} value in ballot {}", own.epoch))
    });
    let earlier = Vec::from_iter(earlier);
    if !earlier.is_empty() {
        draft.steps[step].remarks.push(format!("Before, {}.", listed(&earlier)));
    }
    // The proposer chose the value from the promises that it got since it began phase 1.
    let stood =
        draft.last_of(who, 0..step, &|it| it.new_standing().is_some_and(|now| now.role == Role::Candidate));
    let promises = (stood.unwrap_or(step)..step).filter(|it| draft.steps[*it].who == Some(who));
    let promises =
        promises.filter(|it| draft.received(*it).is_some_and(|it| matches!(it.from, Address::Node(_))));
    if draft.steps[step].new_leader().is_some() {
        Vec::from_iter(promises).into_iter().for_each(|promise| draft.tell(promise, 0));
    }
}

/// Tells a winner's last crash since `from`, and the hard state that it wrote before. Its vote rests on both.
fn tell_past(draft: &mut Draft<'_>, won: usize, from: usize, index: Index) {
    let timeline = draft.timeline;
    let Some(who) = draft.steps[won].who else { return };
    let Some(crash) = draft.last_of(who, from..won, &Reaction::is_crash) else { return };
    let record = |reaction: &Reaction<'_>| {
        let mut events = timeline.events.range(reaction.events.clone());
        events.find_map(|it| if let What::Write(record) = &it.what { Some(quoted(record)) } else { None })
    };
    let wrote = draft.last_of(who, from..crash, &|it| record(it).is_some());
    [Some(crash), wrote].into_iter().flatten().for_each(|step| draft.tell(step, 0));
    if let Some(step) = draft.last_of(who, from..crash, &|it| stored(it).any(|(mark, _)| mark.index == index))
        && let Some((record, then)) = record(&draft.steps[step]).zip(draft.steps[step].after)
        && let Some(now) =
            draft.last_of(who, crash..won, &Reaction::is_recovery).and_then(|it| draft.steps[it].after)
        && now.last < index
        && now.epoch >= then.epoch
    {
        let why = format!(
            "{who} writes {record} before entry {} is durable. A crash then takes that entry.",
            then.name(index)
        );
        draft.steps[step].hint(Suspicion::Weak, why);
    }
}

/// Tells how the winner of an election took the first messages of the leader before it.
fn tell_synchronisation(draft: &mut Draft<'_>, earlier: usize, won: usize, index: Index) {
    let (winner, mut told) = (draft.steps[won].who, vec![earlier]);
    for step in earlier + 1..won {
        if draft.steps[step].who == winner && draft.parent(step).is_some_and(|it| told.contains(&it)) {
            told.push(step);
            draft.tell(step, 0);
        }
    }
    if let Some(&answered) = told[1..].iter().rfind(|step| draft.sent(**step).next().is_some())
        && let Some(((who, leader), state)) =
            winner.zip(draft.steps[earlier].who).zip(draft.steps[earlier].after)
        && let Some(mark) = state.entry(index)
        && draft.state(who, state.group, answered).is_some_and(|own| own.last < index)
    {
        let why =
            format!("{who} answers its new leader {leader} without having stored {leader}'s entry {mark}.");
        draft.steps[answered].hint(Suspicion::Weak, why);
    }
}
