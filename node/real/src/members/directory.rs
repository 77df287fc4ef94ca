//! The list of a cluster's servers, and the changes that operators make to it.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;

use contract::{Control, Membership, NodeId};
use serde::{Deserialize, Serialize};

use crate::config::NODES_MAX;

/// The highest id. Each id has its own range of sessions, and none is used twice.
pub(crate) const IDS_MAX: u16 = 63;

/// All servers that a cluster has had.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Directory {
    /// How often it has changed.
    pub version: u64,
    /// The servers, by id.
    pub members: BTreeMap<NodeId, Member>,
}

/// One server of a [`Directory`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Member {
    /// Where it listens.
    pub address: SocketAddr,
    /// Its place in the cluster.
    pub state: MemberState,
    /// The server that leaves once this one has caught up.
    pub replaces: Option<NodeId>,
}

/// The stages of a server. It only moves forward.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum MemberState {
    /// It catches up as a learner, or has not reached the scheduler yet.
    Joining,
    /// It votes, or is about to.
    Serving,
    /// It is about to be removed.
    Leaving,
    /// It was removed.
    Gone,
}

impl fmt::Display for MemberState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Joining => "joining",
            Self::Serving => "serving",
            Self::Leaving => "leaving",
            Self::Gone => "gone",
        })
    }
}

/// Why the members cannot change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ChangeError {
    #[error("{0} is not a member; INFO lists the members")]
    NoMember(NodeId),
    #[error("{1} listens on {0}; choose another address, or replace {1}")]
    AddressTaken(SocketAddr, NodeId),
    #[error("the cluster has {NODES_MAX} servers already; remove one first")]
    Full,
    #[error("the cluster has used all of its {IDS_MAX} ids; copy its keys to a new cluster")]
    NoIds,
    #[error("{0} is the last voter")]
    LastVoter(NodeId),
    #[error("without {0} no majority would be up; start or remove the servers that are down first")]
    NoMajority(NodeId),
    #[error("without {0} fewer than {1} servers would be up to hold each region; replace it instead")]
    NoRoom(NodeId, u16),
    #[error("{0} is not a loopback address, and this server runs without --insecure")]
    Exposed(SocketAddr),
    #[error("{0} runs an older build; upgrade it first")]
    OldPeer(NodeId),
    #[error("the members of a cluster on {0} are fixed")]
    Fixed(&'static str),
    #[error("no majority answered; the change may still take effect")]
    Timeout,
}

impl Directory {
    /// The directory of a cluster whose members have never changed.
    pub(crate) fn of_founders(addresses: &[SocketAddr]) -> Self {
        let member =
            |address: &SocketAddr| Member { address: *address, state: MemberState::Serving, replaces: None };
        Self { version: 0, members: (1..).map(NodeId).zip(addresses.iter().map(member)).collect() }
    }

    /// Whether its ids count up from 1, within the limit.
    pub(crate) fn is_valid(&self) -> bool {
        self.members.keys().copied().eq((1..=IDS_MAX).map(NodeId).take(self.members.len()))
    }

    /// The stage of a server.
    pub fn state(&self, node: NodeId) -> Option<MemberState> {
        self.members.get(&node).map(|member| member.state)
    }

    /// The servers that are not gone.
    pub fn present(&self) -> impl Iterator<Item = (NodeId, &Member)> {
        self.members
            .iter()
            .filter(|(_, it)| it.state != MemberState::Gone)
            .map(|(node, member)| (*node, member))
    }

    pub(crate) fn with_state(&self, state: MemberState) -> impl Iterator<Item = NodeId> {
        self.members.iter().filter(move |(_, member)| member.state == state).map(|(node, _)| *node)
    }

    /// Adds a server and returns its id. A repeated request returns the same id.
    pub(crate) fn add(
        &mut self,
        address: SocketAddr,
        replaces: Option<NodeId>,
    ) -> Result<NodeId, ChangeError> {
        if let Some((node, member)) =
            self.present().find(|(node, it)| it.address == address && Some(*node) != replaces)
        {
            let is_repeat =
                member.state == MemberState::Joining && replaces.is_none_or(|_| replaces == member.replaces);
            return if is_repeat { Ok(node) } else { Err(ChangeError::AddressTaken(address, node)) };
        }
        let node = NodeId(self.members.len() as u16 + 1);
        match replaces {
            Some(old) if self.state(old).is_none_or(|state| state > MemberState::Serving) => {
                Err(ChangeError::NoMember(old))
            }
            None if self.present().count() >= NODES_MAX.into() => Err(ChangeError::Full),
            _ if node.0 > IDS_MAX => Err(ChangeError::NoIds),
            _ => {
                self.members.insert(node, Member { address, state: MemberState::Joining, replaces });
                Ok(node)
            }
        }
    }

    /// Begins a server's removal, unless the other voters could not go on. A sharded store needs `replicas` servers
    /// that are up, and any other store 0.
    pub(crate) fn remove(
        &mut self,
        node: NodeId,
        replicas: u16,
        is_up: impl Fn(NodeId) -> bool,
    ) -> Result<(), ChangeError> {
        let rest = Membership::of(self.with_state(MemberState::Serving).filter(|other| *other != node));
        match self.state(node) {
            None => return Err(ChangeError::NoMember(node)),
            Some(MemberState::Serving) if rest.voters.is_empty() => return Err(ChangeError::LastVoter(node)),
            Some(MemberState::Serving)
                if rest.voters.iter().filter(|it| is_up(**it)).count() < replicas.into() =>
            {
                return Err(ChangeError::NoRoom(node, replicas));
            }
            Some(MemberState::Serving) if !rest.is_quorum(&is_up) => {
                return Err(ChangeError::NoMajority(node));
            }
            Some(_) => self.advance(node, MemberState::Leaving),
        }
        Ok(())
    }

    /// A joining server has caught up.
    pub(crate) fn caught_up(&mut self, node: NodeId) {
        if let Some(&Member { state: MemberState::Joining, replaces, .. }) = self.members.get(&node) {
            self.advance(node, MemberState::Serving);
            replaces.into_iter().for_each(|old| self.advance(old, MemberState::Leaving));
        }
    }

    pub(crate) fn advance(&mut self, node: NodeId, state: MemberState) {
        self.members.entry(node).and_modify(|member| member.state = member.state.max(state));
    }

    /// The leader's next request on the way from a membership to this directory. It changes one member, and adds
    /// before it removes.
    pub(crate) fn next_step(
        &self,
        from: &Membership,
        leader: NodeId,
        is_up: impl Fn(NodeId) -> bool,
    ) -> Option<Control> {
        let mut to = Some(from.clone()).filter(|members| !members.is_joint())?;
        let serving = || self.with_state(MemberState::Serving);
        if let Some(new) = serving().find(|node| !from.votes(*node)) {
            to.learners.remove(&new);
            to.voters.insert(new);
        } else if let Some(new) = self.with_state(MemberState::Joining).find(|node| !from.contains(*node)) {
            to.learners.insert(new);
        } else {
            let old = from.all().find(|node| self.state(*node) >= Some(MemberState::Leaving))?;
            if old == leader {
                return serving().find(|node| is_up(*node)).map(|to| Control::Transfer { to });
            }
            to.voters.remove(&old);
            to.learners.remove(&old);
        }
        Some(Control::Reconfigure { to })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(port: u16) -> SocketAddr {
        ([127, 0, 0, 1], port).into()
    }

    #[test]
    fn replacement_votes_before_the_old_server_leaves() {
        let mut directory = Directory::of_founders(&[1, 2, 3].map(address));
        let (mut members, mut steps) = (Membership::of([1, 2, 3].map(NodeId)), Vec::new());
        let mut settle = |directory: &Directory| {
            while let Some(Control::Reconfigure { to }) = directory.next_step(&members, NodeId(1), |_| true) {
                steps.push(to.to_string());
                members = to;
            }
        };
        assert_eq!(directory.add(address(3), Some(NodeId(3))), Ok(NodeId(4)));
        assert_eq!(directory.add(address(3), Some(NodeId(3))), Ok(NodeId(4)), "a repeat adds nothing");
        settle(&directory);
        directory.caught_up(NodeId(4));
        settle(&directory);
        assert_eq!(steps, ["n1,n2,n3 learners n4", "n1,n2,n3,n4", "n1,n2,n4"]);
    }

    #[test]
    fn changes_that_would_stop_the_cluster_are_refused() {
        let mut directory = Directory::of_founders(&[1, 2, 3].map(address));
        let [n1, n2, n3] = [1, 2, 3].map(NodeId);
        assert_eq!(directory.add(address(2), None), Err(ChangeError::AddressTaken(address(2), n2)));
        assert_eq!(directory.remove(n2, 0, |node| node != n3), Err(ChangeError::NoMajority(n2)));
        assert_eq!(directory.remove(n3, 3, |_| true), Err(ChangeError::NoRoom(n3, 3)));
        assert_eq!(directory.remove(n3, 0, |node| node != n3), Ok(()));
        assert_eq!(directory.remove(n2, 0, |_| true), Ok(()));
        assert_eq!(directory.remove(n1, 0, |_| true), Err(ChangeError::LastVoter(n1)));
    }
}
