//! One end of a connection between a client and a SQL server, over a stream of the simulated network.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::hash::Hash;
use std::io::{self, ErrorKind};
use std::rc::Rc;
use std::task::{Poll, Waker};

use contract::{Address, Env, GroupId, Packet, Request, Response, WireSize};
use futures::future::LocalBoxFuture;
use harness::sql::Socket;
use sim::SimEnv;

use super::AnyPacket;
use crate::client_env::ClientEnv;
use crate::segment::Segment;
use crate::service::{AnyAnswer, AnyRequest};

/// A packet's group selects its stream. Clients and servers share no other stream.
const GROUP: GroupId = GroupId(0);

/// The world as a SQL server or client sees it.
pub(super) trait StreamEnv: ClientEnv {
    fn send_segment(&self, to: Address, segment: Segment);
    fn close(&self, to: Address);
}

impl<M: Clone + Hash + WireSize + 'static> StreamEnv for SimEnv<AnyPacket<M>> {
    fn send_segment(&self, to: Address, segment: Segment) {
        let packet = match to {
            Address::Node(_) => {
                Packet::Request { group: GROUP, request: Request::of_server(AnyRequest::Sql(segment)) }
            }
            Address::Client(_) => Packet::Response {
                group: GROUP,
                response: Response { seq: 0, result: Ok(AnyAnswer::Sql(segment)) },
            },
        };
        self.send_stream(to, packet);
    }

    fn close(&self, to: Address) {
        self.close_stream(to, GROUP.into());
    }
}

/// A clone is another handle on the same end.
#[derive(Clone)]
pub(super) struct StreamEnd(Rc<State>);

struct State {
    env: Rc<dyn StreamEnv>,
    peer: Address,
    unread: RefCell<Vec<u8>>,
    /// A closed end must not send: that would open the next connection, or write into it.
    is_closed: Cell<bool>,
    reader: Cell<Option<Waker>>,
}

fn broken() -> io::Error {
    io::Error::new(ErrorKind::ConnectionReset, "the connection broke")
}

impl StreamEnd {
    pub(super) fn new(env: &Rc<dyn StreamEnv>, peer: Address) -> Self {
        let (unread, is_closed, reader) = Default::default();
        Self(Rc::new(State { env: Rc::clone(env), peer, unread, is_closed, reader }))
    }

    pub(super) fn is_open_to(&self, peer: Address) -> bool {
        self.0.peer == peer && !self.0.is_closed.get()
    }

    pub(super) fn on_segment(&self, segment: &Segment) {
        self.0.unread.borrow_mut().extend_from_slice(&segment.0);
        self.0.reader.take().into_iter().for_each(Waker::wake);
    }

    pub(super) fn on_disconnect(&self) {
        self.0.is_closed.set(true);
        self.0.reader.take().into_iter().for_each(Waker::wake);
    }

    pub(super) fn close(&self) {
        if !self.0.is_closed.replace(true) {
            self.0.env.close(self.0.peer);
        }
    }
}

impl Socket for StreamEnd {
    fn send(&mut self, bytes: Vec<u8>) -> LocalBoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            if self.0.is_closed.get() {
                return Err(broken());
            }
            self.0.env.send_segment(self.0.peer, Segment(bytes.into()));
            Ok(())
        })
    }

    fn receive(&mut self) -> LocalBoxFuture<'_, io::Result<Vec<u8>>> {
        Box::pin(poll_fn(|context| match self.0.unread.take() {
            bytes if !bytes.is_empty() => Poll::Ready(Ok(bytes)),
            _ if self.0.is_closed.get() => Poll::Ready(Err(broken())),
            _ => {
                self.0.reader.set(Some(context.waker().clone()));
                Poll::Pending
            }
        }))
    }
}
