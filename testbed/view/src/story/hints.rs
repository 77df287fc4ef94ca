//! Hints on reactions that put an invariant at risk. A story shows them as *Bends*.
//!
//! A hint is not a verdict: correct runs have some too, such as two leaders at once. *Breaks* comes only from a monitor
//! or a checker.
//!
//! | Hint | When |
//! |---|---|
//! | one leader at a time | a node is elected while another still acts as leader |
//! | only the newest leader answers | a deposed leader gives an answer that the failure names |
//! | persist before send | a message does not wait for a write, and a crash loses that write |
//! | a promise survives a crash | a node restarts without such a write, or without entries that were durable |
//! | a leader commits by entries of its own term | a Raft leader's commit index stops at an entry of an older term |

use std::collections::BTreeMap;

use contract::{Address, Epoch, GroupId, Role};
use timeline::{Holding, Text, Timeline, What};

use super::rank::Importance;
use super::reaction::Reaction;
use super::sentence::entries;
use crate::words::quoted;

/// State carried over from earlier reactions.
#[derive(Default)]
struct HintTracker<'a> {
    /// The live nodes that act as leaders, with their terms.
    leading: BTreeMap<(GroupId, Address), Epoch>,
    /// The leader of the highest term.
    newest: BTreeMap<GroupId, (Epoch, Address)>,
    /// By node, the last reaction since its start that did not wait for its write, and what it sent.
    hurried: BTreeMap<Address, (usize, &'a Text)>,
    /// The index of the reaction in which each node last crashed.
    crashed: BTreeMap<Address, usize>,
}

pub(super) fn all<'a>(timeline: &'a Timeline, reactions: &mut [Reaction<'a>]) {
    let mut tracker = HintTracker::default();
    for index in 0..reactions.len() {
        let Some(who) = reactions[index].who else { continue };
        for what in reactions[index].event_kinds(timeline) {
            let reaction = &mut reactions[index];
            match what {
                What::Hurry(text) => drop(tracker.hurried.insert(who, (index, text))),
                What::Down(_) => {
                    tracker.leading.retain(|(_, leader), _| *leader != who);
                    tracker.crashed.insert(who, index);
                }
                What::Recover => tracker.recover(who, index, reactions),
                // A deposed leader's reply to a client may be a correct refusal. So mark the reply as suspect only if
                // it is evidence for the failure.
                What::Send { to: Address::Client(client), .. }
                    if reaction.rank >= Importance::Evidence && timeline.groups() == 1 =>
                {
                    if let Some(how) = tracker.deposed(who) {
                        reaction
                            .bends
                            .push(format!("“only the newest leader answers”: {who} answers {client} {how}."));
                        reaction.suspect();
                    }
                }
                _ => {}
            }
        }
        tracker.follow_leaders(who, &mut reactions[index]);
        if timeline.protocol.contains("raft") {
            commits_old_term(who, &mut reactions[index]);
        }
    }
}

impl HintTracker<'_> {
    /// Handles a restart. A message sent before its write was durable gets a hint only if the crash lost that write.
    fn recover(&mut self, who: Address, index: usize, reactions: &mut [Reaction<'_>]) {
        let Some((before, now)) = reactions[index].before.zip(reactions[index].after) else { return };
        // A replica in the `Recovering` role stores its log only in memory and refetches it from its peers. Its missing
        // entries are expected, so they get no hint.
        if now.role == Role::Recovering {
            return;
        }
        let mut lost =
            (now.last < before.written()).then(|| entries(before, now.last.next(), before.written()));
        if let Some((hurried, text)) = self.hurried.remove(&who)
            && let Some(then) = reactions[hurried].after.filter(|then| then.group == now.group)
            && let Some(what) = forgotten(then, before, now)
        {
            let remark = format!(
                "“persist before send”: {who} sends {} before its write is durable, and a crash takes that write.",
                quoted(text)
            );
            reactions[hurried].bends.push(remark);
            reactions[hurried].suspect();
            lost = Some(what);
        }
        if let Some(lost) = lost {
            reactions[index].bends.push(format!("“a promise survives a crash”: {who} has forgotten {lost}."));
            reactions[index].suspect();
            self.crashed.get(&who).into_iter().for_each(|crash| reactions[*crash].raise(Importance::Related));
        }
    }

    fn follow_leaders(&mut self, who: Address, reaction: &mut Reaction<'_>) {
        let Some((group, role, epoch)) = reaction.new_standing().map(|now| (now.group, now.role, now.epoch))
        else {
            return;
        };
        self.leading.remove(&(group, who));
        if role != Role::Leader {
            return;
        }
        for ((_, other), term) in self.leading.iter().filter(|((of, _), _)| *of == group) {
            reaction.bends.push(format!(
                "“one leader at a time”: {other} still takes itself for the leader of {term}."
            ));
        }
        self.leading.insert((group, who), epoch);
        let newest = self.newest.entry(group).or_insert((epoch, who));
        *newest = (epoch, who).max(*newest);
    }

    /// Describes a node as a deposed leader, if it is one.
    fn deposed(&self, who: Address) -> Option<String> {
        let (own, (newest, leader)) = (self.leading.get(&(GroupId(0), who))?, self.newest.get(&GroupId(0))?);
        (own < newest).then(|| format!("as leader of {own}, but {leader} was elected in {newest}"))
    }
}

/// Describes the state that a replica held `then` and `before` its crash, but lacks `now`.
fn forgotten(then: &Holding, before: &Holding, now: &Holding) -> Option<String> {
    if now.last < then.last && before.entry(then.last) == then.entry(then.last) {
        return Some(entries(then, now.last.next(), then.last));
    }
    (now.epoch < then.epoch).then(|| format!("term {} and any vote in it", then.epoch))
}

/// See Raft §5.4.2 and its Figure 8. Other protocols first adopt old entries into their own term.
fn commits_old_term(who: Address, reaction: &mut Reaction<'_>) {
    if let Some((before, after)) = reaction.before.zip(reaction.after)
        && after.role == Role::Leader
        && after.commit() > before.commit()
        && let Some(entry) = after.entry(after.commit()).filter(|entry| entry.epoch < after.epoch)
    {
        reaction.bends.push(format!(
            "“a leader commits by entries of its own term” (Raft §5.4.2): {who} leads {} and commits the older entry {entry}.",
            after.epoch
        ));
        reaction.is_suspect = reaction.rank >= Importance::Related;
        reaction.raise(Importance::Change);
    }
}
