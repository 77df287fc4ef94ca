//! The wire protocols in which clients talk to commands.
//!
//! To add one, write a module with a function `open`, and give it a row in `spec/protocols.rs`. A protocol for keys
//! over TCP only turns an operation into bytes and back: `redis.rs` is the smallest.

mod connection;
mod http;
mod lines;
mod maelstrom;
mod postgres;
mod redis;
mod session;
mod tcp;

use std::rc::Rc;

use futures::future::LocalBoxFuture;

pub(crate) use self::maelstrom::extend_world;
use crate::client::Driver;
use crate::history::judge::HistoryCheckFn;
use crate::history::records::Records;
use crate::report::GuestReport;
use crate::services::deployment::Deployment;
use crate::services::node::Console;
use crate::spec::protocols::with_protocols;
use crate::spec::{ClientProtocol, ClientSpec, RunSpec};

/// Gives the words in which a report shows a message.
type MessageNamer = fn(&[u8]) -> Option<String>;

/// The state of a protocol in one run.
pub(crate) trait Protocol {
    /// Gives the driver of a client's machine a [client](crate::client::Client) to run.
    fn run_client(self: Rc<Self>, driver: Driver) -> LocalBoxFuture<'static, ()>;

    /// The nodes' end, if they answer on their standard output.
    fn console(self: Rc<Self>) -> Option<Rc<dyn Console>> {
        None
    }

    /// The check of the history, if it is not the spec's.
    fn history_check(self: Rc<Self>, _spec: &RunSpec) -> Option<HistoryCheckFn> {
        None
    }

    fn message_namer(&self) -> Option<MessageNamer> {
        None
    }

    /// Adds its figures to the report of a finished run.
    fn report(&self, _records: &mut Records, _report: &mut GuestReport) {}
}

macro_rules! define_open {
    ($($(#[$attribute:meta])* $variant:ident $name:literal $module:ident, has_port: $has_port:literal, $operations:expr;)*) => {
        /// Prepares the protocol that the clients speak.
        pub(crate) fn open(deployment: &Rc<Deployment>, spec: &RunSpec, client: &ClientSpec) -> Rc<dyn Protocol> {
            match client.speaks {
                $(ClientProtocol::$variant => $module::open(deployment, spec, client),)*
            }
        }
    };
}

with_protocols!(define_open);
