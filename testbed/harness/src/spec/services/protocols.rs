//! The table of the protocols in which clients talk to commands. Scenarios, replays and runs all read it.

use contract::kv::Op;
use serde::{Deserialize, Serialize};

use super::ClientSpec;

/// The operations on keys that a protocol carries.
enum Operations {
    /// A workload without a mix uses the `usual` ones.
    Fixed { all: &'static [&'static str], usual: &'static [&'static str] },
    /// Those for which the scenario has a request.
    OfRequests,
}

impl Operations {
    const ANY: Self = Self::Fixed { all: &Op::NAMES, usual: &["get", "put"] };
}

macro_rules! define_protocols {
    ($($(#[$attribute:meta])* $variant:ident $name:literal, has_port: $has_port:literal, $operations:expr;)*) => {
        /// The protocol in which clients talk to nodes.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        #[non_exhaustive]
        pub enum ClientProtocol {
            $($(#[$attribute])* #[serde(rename = $name)] $variant,)*
        }

        impl ClientProtocol {
            /// The names of all protocols.
            pub const NAMES: &[&str] = &[$($name),*];

            /// Looks one up by name.
            pub fn named(name: &str) -> Option<Self> {
                match name {
                    $($name => Some(Self::$variant),)*
                    _ => None,
                }
            }

            /// Whether the nodes listen on a port. Otherwise a command answers on its standard output.
            pub fn has_port(self) -> bool {
                match self {
                    $(Self::$variant => $has_port,)*
                }
            }

            fn operations(self) -> Operations {
                match self {
                    $(Self::$variant => $operations,)*
                }
            }
        }
    };
}

// A row has the variant, the name in scenarios, whether the nodes listen on a port, and the operations on keys.
define_protocols! {
    /// RESP 2.
    Redis "redis", has_port: true, Operations::Fixed {
        all: &["get", "put", "append", "cas", "delete"],
        // Not every server that speaks Redis's protocol has `WATCH`.
        usual: &["get", "put", "append", "delete"],
    };
    /// HTTP/1.1.
    Http "http", has_port: true, Operations::OfRequests;
    /// Lines of JSON, to a client's command or else to the node's own.
    #[default]
    Lines "lines", has_port: false, Operations::ANY;
    /// PostgreSQL's protocol, with the sessions of [`RunSpec::sql`](crate::RunSpec::sql).
    Postgres "postgres", has_port: true, Operations::ANY;
    /// Maelstrom's messages, with the settings of [`RunSpec::maelstrom`](crate::RunSpec::maelstrom).
    Maelstrom "maelstrom", has_port: false, Operations::ANY;
}

/// The operations that a client can perform, and those among them that a workload uses unless it has a mix.
pub fn operations(client: &ClientSpec) -> (Vec<&'static str>, Vec<&'static str>) {
    match client.speaks.operations() {
        Operations::Fixed { all, usual } => (all.to_vec(), usual.to_vec()),
        Operations::OfRequests => {
            let given =
                Vec::from_iter(Op::NAMES.into_iter().filter(|name| client.requests.contains_key(*name)));
            (given.clone(), given)
        }
    }
}
