//! The machine of a SQL client, in the built-in cluster.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use contract::{Address, ClientId, NodeId, Time};
use futures::future::LocalBoxFuture;
use harness::RunSpec;
use harness::records::SharedRecords;
use harness::sql::{ClientMachine, Socket, run_client};

use super::stream::{StreamEnd, StreamEnv};
use crate::segment::Segment;

pub(super) struct SqlClientMachine {
    env: Rc<dyn StreamEnv>,
    /// The latest connection.
    stream: RefCell<Option<StreamEnd>>,
}

impl SqlClientMachine {
    pub(super) fn start(
        env: Rc<dyn StreamEnv>,
        me: ClientId,
        spec: &Rc<RunSpec>,
        records: &SharedRecords,
    ) -> Rc<Self> {
        let machine = Rc::new(Self { env, stream: RefCell::default() });
        machine.env.spawn(Box::pin(run_client(
            Rc::<Self>::clone(&machine),
            me,
            Rc::clone(spec),
            Rc::clone(records),
        )));
        machine
    }

    pub(super) fn on_segment(&self, from: Address, segment: &Segment) {
        self.stream.borrow().iter().filter(|it| it.is_open_to(from)).for_each(|it| it.on_segment(segment));
    }

    pub(super) fn on_disconnect(&self, peer: Address) {
        self.stream.borrow().iter().filter(|it| it.is_open_to(peer)).for_each(StreamEnd::on_disconnect);
    }
}

impl ClientMachine for SqlClientMachine {
    fn now(&self) -> Time {
        self.env.now()
    }

    fn sleep(&self, duration: Duration) -> LocalBoxFuture<'_, ()> {
        Box::pin(self.env.sleep(duration))
    }

    fn connect(&self, node: NodeId) -> LocalBoxFuture<'_, io::Result<Box<dyn Socket>>> {
        let stream = StreamEnd::new(&self.env, node.into());
        // The previous connection closes only now. Its session holds no lock, so nobody waits for that.
        self.stream.replace(Some(stream.clone())).iter().for_each(StreamEnd::close);
        Box::pin(async { Ok(Box::new(stream) as Box<dyn Socket>) })
    }
}
