//! Passes the frames of peers, and those that a node sends to itself, to the replicas and the sessions.

use std::io;

use contract::{Address, Channel, GroupId, NodeId, Packet, Request, Response, StreamId};
use node::lineage::Stamp;

use crate::local_node::LocalNode;
use crate::replica::GROUP;
use crate::service::{ByStore, RealOp};
use crate::sessions::owner;
use crate::wire::{Frame, WireError};

fn undecodable() -> io::Error {
    io::Error::other(WireError::Undecodable)
}

impl LocalNode {
    pub(crate) fn on_frame(&self, from: NodeId, payload: &[u8]) -> io::Result<()> {
        let generation = self.env.link(from).generation();
        self.fire_timers();
        // A timer that has just fired may have closed the stream that this frame arrived on. If so, drop the frame.
        if self.env.link(from).generation() != generation || self.is_halted.get() {
            return Ok(());
        }
        self.deliver(from, Frame::read(payload, self.protocol).map_err(io::Error::other)?)
    }

    /// Delivers this node's own frames, for ever.
    pub(crate) async fn run_loopback(&self) {
        loop {
            for frame in self.env.looped_back().await {
                self.fire_timers();
                if !self.is_halted.get() {
                    self.deliver(self.env.me, frame).expect("a node's own frames are valid");
                }
            }
        }
    }

    fn deliver(&self, from: NodeId, frame: Frame) -> io::Result<()> {
        let link = || self.env.link(from);
        match (frame, &self.sharded) {
            (Frame::Ping, _) => {}
            (Frame::Directory(directory), _) => self.learn(directory),
            (Frame::Position(position), _) => {
                let Stamp { start, id, .. } = link().start.get().ok_or_else(undecodable)?;
                let recorded = self.peer_stamps.set(from, Stamp::new(start, id, position));
                recorded.map_err(|error| io::Error::other(error.to_string()))?;
            }
            (Frame::Message(message), None) => {
                self.replica.on_packet(from.into(), Packet::Peer { group: GROUP, message })
            }
            (Frame::Request(Request { client, seq, op }), None) if owner(client) == from && seq > 0 => {
                self.on_request(client.into(), GROUP, Request { client, seq, op: ByStore::Whole(op) })
            }
            (Frame::Response(client, response), None) => self.env.sessions.answer(client, response),
            (Frame::Routed(group, message), Some(_)) => {
                if self.channel == Channel::Datagram || link().streams.carry(group.into()) {
                    self.replica.on_packet(from.into(), Packet::Peer { group, message });
                }
            }
            (Frame::Reset(route), Some(_)) => {
                // The confirmation must precede the messages with which the replica reacts.
                link().send(from, &Frame::ResetSeen(route));
                self.replica.on_disconnect(from, route.into());
            }
            (Frame::ResetSeen(route), Some(_)) => link().streams.confirm(route.into()),
            (Frame::StoreRequest(group, request), Some(_))
                if request.seq == 0 || owner(request.client) == from =>
            {
                let Request { client, seq, op } = *request;
                let sender = if seq == 0 { from.into() } else { client.into() };
                self.on_request(sender, group, Request { client, seq, op: ByStore::sharded(op) });
            }
            (Frame::StoreResponse(_, Some(client), response), Some(store)) => {
                store.on_response(from, client, *response)
            }
            (Frame::StoreResponse(group, None, response), Some(_)) => {
                let response = Response { seq: response.seq, result: response.result.map(ByStore::sharded) };
                self.replica.on_packet(from.into(), Packet::Response { group, response });
            }
            // The frame belongs to the other kind of store, or its session does not belong to the sender.
            _ => return Err(undecodable()),
        }
        Ok(())
    }

    pub(crate) fn on_request(&self, from: Address, group: GroupId, request: Request<RealOp>) {
        self.replica.on_packet(from, Packet::Request { group, request });
    }

    /// Reports to the replicas that frames to a peer were lost, if any were since the last call.
    pub(crate) fn report_loss(&self, peer: NodeId) {
        let link = self.env.link(peer);
        // A datagram protocol expects losses anyway.
        if link.take_loss() && self.channel == Channel::Stream && !self.is_halted.get() {
            let whole = self.sharded.is_none().then_some(StreamId::from(GROUP));
            link.streams.take().chain(whole).for_each(|stream| self.replica.on_disconnect(peer, stream));
        }
    }
}
