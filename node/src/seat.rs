//! A replica's place on its server: the addresses of its peers, its stream in the journal, and its file names.
//!
//! A server gets a new replica each time that it rejoins a replica group. A *generation* number, counting from 0, tells
//! these replicas apart. A replica's id is `server + 100 × generation`, so server 3's replica has the id 103 after the
//! first rejoin.
//!
//! A replica's file names include its id if its generation is above 0. For example, the files of replica 103 in group 5
//! have the prefix `g5-n103-`.
//!
//! In the journal, a replica's records are tagged with the stream number `group + 65536 × generation`.

use contract::placement::{Route, generation_of, server_of};
use contract::{GroupId, NodeId, View};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Seat {
    pub(crate) group: GroupId,
    pub(crate) replica: NodeId,
    /// Whether a scheduler placed the replica. Otherwise each replica has its server's id.
    pub(crate) is_placed: bool,
}

impl Seat {
    /// The server of one of the group's replicas.
    #[inline]
    pub(crate) fn server_of(self, replica: NodeId) -> NodeId {
        if self.is_placed { server_of(replica) } else { replica }
    }

    #[inline]
    pub(crate) fn server(self) -> NodeId {
        self.server_of(self.replica)
    }

    /// A peer's server, and the group that packets to it carry. Returns `None` for a predecessor on this server.
    #[inline]
    pub(crate) fn address(self, peer: NodeId) -> Option<(NodeId, GroupId)> {
        if !self.is_placed {
            return Some((peer, self.group));
        }
        let route = Route::between(self.group, [self.replica, peer]);
        (server_of(peer) != self.server()).then(|| (server_of(peer), route.into()))
    }

    /// The sender of a packet from a server. Returns `None` if the packet is for another generation.
    #[inline]
    pub(crate) fn sender(self, from: NodeId, route: GroupId) -> Option<NodeId> {
        if !self.is_placed {
            return Some(from);
        }
        let (route, here) = (Route::from(route), self.server());
        (route.end(here, from) == self.replica).then(|| route.end(from, here))
    }

    /// A view that names the leader's server.
    #[inline]
    pub(crate) fn of_servers(self, view: View) -> View {
        View { leader: view.leader.map(|leader| self.server_of(leader)), ..view }
    }

    fn generation(self) -> u8 {
        if self.is_placed { generation_of(self.replica) } else { 0 }
    }

    /// The tag of its records in the journal. A deleted replica's records stay there for a while.
    pub(crate) fn stream(self) -> u32 {
        self.group.0 | u32::from(self.generation()) << 16
    }

    /// The prefix of its file names.
    pub(crate) fn prefix(self) -> String {
        match (self.group, self.generation()) {
            (GroupId(0), 0) => String::new(),
            (group, 0) => format!("{group}-"),
            (group, _) => format!("{group}-{}-", self.replica),
        }
    }
}
