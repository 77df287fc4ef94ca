//! The table of built-in protocols. Lists of protocols follow its order.
//!
//! An entry names the protocol's module and its [`Replica`](contract::Replica), and has these fields in this order:
//!
//! | Field | Meaning |
//! |---|---|
//! | `message` | How [`AnyMessage`](super::AnyMessage) stores a message: `InlineMessage`, or `Box` for a large one. |
//! | `about` | One line for `seedbed list`. |
//! | `real_servers` | Whether real servers offer the protocol. If so, its messages must implement serde's traits. |
//! | `script_options` | Optional. The options whose defaults differ in scripts. |
//! | `timers` | For each script command that fires a timer: the timer, and its text in the script's output. |
//! | `log` | Optional. The method that returns the log's start and entries, for the script command `log`. |

/// Passes the table to the macro `$reader`.
macro_rules! with_table {
    ($reader:ident) => {
        $reader! {
            raft::Raft {
                message: InlineMessage,
                about: "Raft with ReadIndex and snapshots",
                real_servers: true,
                // Test scripts default to no pre-vote, so that their elections match the Raft paper.
                script_options: { "pre-vote" => "false" },
                timers: {
                    "campaign" => (Timer::Election, "election timeout"),
                    "check-quorum" => (Timer::Election, "election timeout"),
                    "lapse" => (Timer::Election, "is loyal no more"),
                    "heartbeat" => (Timer::Heartbeat, "heartbeat timer"),
                    "lease-0" => (Timer::Lease(0), "lease timer 0"),
                    "lease-1" => (Timer::Lease(1), "lease timer 1"),
                    "handover" => (Timer::Handover, "handover timer"),
                },
                log: entries,
            }
            multi_paxos::MultiPaxos {
                message: Box,
                about: "Multi-Paxos with flexible quorums, snapshots and reconfiguration",
                real_servers: true,
                timers: {
                    "campaign" => (Timer::Election, "election timeout"),
                    "check-quorum" => (Timer::Election, "election timeout"),
                    "doubt" => (Timer::Trust, "trust is over"),
                    "heartbeat" => (Timer::Heartbeat, "heartbeat timer"),
                    "ask-again" => (Timer::Ask, "no answer"),
                    "lease-end-a" => (Timer::Lease(crate::multi_paxos::Half::A), "lease a ends"),
                    "lease-end-b" => (Timer::Lease(crate::multi_paxos::Half::B), "lease b ends"),
                },
                log: entries,
            }
            zab::Zab {
                message: Box,
                about: "ZAB 1.0 with fast leader election, over streams",
                real_servers: true,
                timers: {
                    "notify" => (Timer::Notify, "notification timer"),
                    "finalize" => (Timer::Finalize, "finalize timer"),
                    "tick" => (Timer::Tick, "tick"),
                    "limit" => (Timer::Limit, "limit"),
                },
                log: entries,
            }
            vr::Vr {
                message: Box,
                about: "Viewstamped Replication Revisited: replicated memory instead of a disk",
                real_servers: true,
                timers: {
                    "view-change" => (Timer::ViewChange, "view change timeout"),
                    "heartbeat" => (Timer::Heartbeat, "heartbeat timer"),
                },
                log: entries,
            }
            paxos::Paxos {
                message: InlineMessage,
                about: "single-decree Paxos for every key: write-once values",
                real_servers: false,
                timers: { "retry" => (Timer::Retry, "retry timer") },
            }
            abd::Abd {
                message: InlineMessage,
                about: "Attiya, Bar-Noy and Dolev's atomic registers, without consensus",
                real_servers: false,
                timers: { "resend" => (Timer::Resend, "resend timer") },
            }
            solo::Solo {
                message: InlineMessage,
                about: "no replication: one node serves alone",
                real_servers: false,
                timers: {},
            }
        }
    };
}

pub(super) use with_table;
