//! Checks histories of transactions against isolation levels.
//!
//! After Adya ("Weak consistency: a generalized theory and optimistic implementations for distributed
//! transactions", 1999) and Kingsbury & Alvaro ("Elle: inferring isolation anomalies from experimental observations",
//! VLDB 2020). Reads reveal the order in which versions were installed, and thus the dependencies between transactions:
//!
//! - *ww*: one installed a version, the other the next version of the same key;
//! - *wr*: one installed the version that the other read;
//! - *rw*: one read a version, the other installed the next one;
//! - *process*, *real-time*: one returned before the other began, in the same process or anywhere.
//!
//! An [`IsolationLevel`] forbids some kinds of cycle ([`AnomalyKind`]), and some observations that need no cycle. An
//! anomaly among known dependencies is proven. Where the version order is unknown, a level holds if some order fits. The
//! search for that order has a budget, and a [`Decision`] lists the levels left undecided.
//!
//! Histories are over *lists* that grow by appends ([`lists`]), where each read shows the whole order of versions
//! up to it; or over *registers* ([`registers`]), where a read shows one version.
//!
//! ```
//! use seedbed_checker::isolation::{AnomalyKind, IsolationLevel, Outcome, Transaction, lists};
//! use seedbed_checker::Budget;
//! use lists::Action::{Append, Read};
//!
//! let transaction = |process, actions| Transaction {
//!     process, invoked: 0, returned: Some(9), outcome: Outcome::Committed, actions,
//! };
//! // The first two transactions each read the key that the other appends to.
//! let history = [
//!     transaction(1, vec![Read { key: 1, values: vec![] }, Append { key: 2, value: 10 }]),
//!     transaction(2, vec![Read { key: 2, values: vec![] }, Append { key: 1, value: 20 }]),
//!     transaction(3, vec![Read { key: 1, values: vec![20] }, Read { key: 2, values: vec![10] }]),
//! ];
//! let decision = lists::decide(&history, Budget::default())?;
//! let report = &decision.report;
//! assert_eq!(report.anomalies[0].kind, AnomalyKind::G2Item, "the cycle should be write skew");
//! assert_eq!(decision.satisfies(IsolationLevel::SnapshotIsolation), Some(true));
//! assert_eq!(decision.satisfies(IsolationLevel::Serializable), Some(false));
//! assert_eq!(
//!     report.anomalies[0].sentence,
//!     "T0 read 1 before T1 appended 20 to it; T1 read 2 before T0 appended 10 to it"
//! );
//! # Ok::<(), seedbed_checker::isolation::Malformed>(())
//! ```
//!
//! Histories that others recorded are read by [`formats::transactions`](mod@crate::formats::transactions), and
//! judged by the model of their actions:
//!
//! ```
//! use seedbed_checker::formats::{Recording, edn};
//! use seedbed_checker::isolation::{Level, lists};
//! use seedbed_checker::models::TransactionModel;
//!
//! let recording = edn::read("
//!     {:type :invoke, :process 0, :f :txn, :value [[:append 3 1]], :time 10}
//!     {:type :ok,     :process 0, :f :txn, :value [[:append 3 1]], :time 20}
//!     {:type :invoke, :process 1, :f :txn, :value [[:r 3 nil]],    :time 30}
//!     {:type :ok,     :process 1, :f :txn, :value [[:r 3 []]],     :time 40}
//! ")?;
//! let model = TransactionModel::named("list-append").expect("list-append is a built-in model");
//! let judged = model.judge(&recording)?;
//! let stale = judged.report.first_against(Level::StrictSerializable).expect("the read should be stale");
//! assert_eq!(stale.to_string(), "G-single-realtime: T0 had returned when T1 was invoked; \
//!     T1 read 3 before T0 appended 1 to it");
//! assert_eq!(judged.lines[1], 4, "T1 is invoked in line 4");
//! assert!(judged.report.strongest().contains(&Level::Serializable));
//!
//! // Writing the transactions and reading them back loses nothing.
//! let transactions = recording.transactions::<lists::Action>()?.transactions;
//! assert_eq!(edn::read(&edn::write(&Recording::of_transactions(&transactions)?))?.transactions()?.transactions,
//!     transactions);
//! # Ok::<(), seedbed_checker::formats::FormatError>(())
//! ```

mod anomaly;
mod clocks;
mod compat;
mod cycles;
mod decide;
mod digraph;
mod fan;
mod findings;
mod graph;
mod history;
mod level;
pub mod lists;
mod order;
mod polygraph;
mod pruning;
mod reason;
pub mod registers;
mod schedule;
mod search;
mod solver;
mod visibility;

pub use anomaly::{Anomaly, AnomalyKind, Order, Report};
pub use compat::Level;
pub use decide::{Decision, Question};
pub use history::{Malformed, Outcome, Transaction};
pub use level::IsolationLevel;
