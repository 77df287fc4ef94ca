//! Chooses the receivers of a server's reports. The server acts as a client of other groups. Its own replica of a group
//! may not know the current leader, because it was removed or lags behind.

use std::cell::RefCell;
use std::collections::BTreeMap;

use contract::{GroupId, Membership, NodeId, Rejection};

/// The presumed leader of each group.
#[derive(Debug, Default)]
pub(crate) struct LeaderHints {
    /// The node that last answered for each group, or the leader that it named.
    heard: RefCell<BTreeMap<GroupId, NodeId>>,
    /// Each group counts its own guesses. With one count, several groups could each get the same voter for ever.
    guesses: RefCell<BTreeMap<GroupId, usize>>,
}

impl LeaderHints {
    /// The receiver of a report to a group: the leader from the last answer, else the local replica's leader, else each
    /// voter but `me` in turn. An answer is used only once, because its sender may since have gone down.
    pub(crate) fn of(
        &self,
        me: NodeId,
        group: GroupId,
        followed: Option<NodeId>,
        members: &Membership,
    ) -> Option<NodeId> {
        let guess = || {
            let mut guesses = self.guesses.borrow_mut();
            let guesses = guesses.entry(group).or_default();
            let mut others = members.voters.iter().copied().filter(|voter| *voter != me);
            let index = guesses.checked_rem(others.clone().count())?;
            *guesses = index + 1;
            others.nth(index)
        };
        self.heard.borrow_mut().remove(&group).or(followed).or_else(guess)
    }

    /// A server answered for a group, or refused to.
    pub(crate) fn answered(&self, group: GroupId, from: NodeId, refused: Option<Rejection>) {
        let leader = match refused {
            Some(Rejection::NotLeader { leader }) => leader,
            Some(_) | None => Some(from),
        };
        if let Some(leader) = leader {
            self.heard.borrow_mut().insert(group, leader);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leader_lookup_tries_each_voter_until_one_answers() {
        let (group, [one, two, three]) = (GroupId(0), [1, 2, 3].map(NodeId::new));
        let members = Membership::of([one, two, three]);
        let leader_hints = LeaderHints::default();
        let next = |followed| leader_hints.of(NodeId::new(4), group, followed, &members);
        assert_eq!([next(None), next(None), next(None), next(None)], [one, two, three, one].map(Some));
        leader_hints.answered(group, two, Some(Rejection::NotLeader { leader: Some(three) }));
        assert_eq!(
            next(Some(one)),
            Some(three),
            "the leader named in the last reply should be preferred over the local replica's leader"
        );
        assert_eq!(next(Some(one)), Some(one), "a leader hint should be used only once");
        leader_hints.answered(group, three, None);
        leader_hints.answered(group, one, Some(Rejection::NotLeader { leader: None }));
        assert_eq!(next(None), Some(three));
        assert_eq!(next(None), Some(two));
    }

    #[test]
    fn each_group_cycles_through_its_voters_independently() {
        let [one, two, three] = [1, 2, 3].map(NodeId::new);
        let (members, leader_hints) = (Membership::of([one, two, three]), LeaderHints::default());
        for voter in [two, three, two] {
            let asked = [0, 1, 2, 3].map(|group| leader_hints.of(one, GroupId(group), None, &members));
            assert_eq!(asked, [Some(voter); 4]);
        }
        assert_eq!(leader_hints.of(one, GroupId(0), None, &Membership::of([one])), None);
    }
}
