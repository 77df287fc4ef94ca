//! Consistency checkers for histories. They decide whether a service that runs one operation at a time could have given
//! the answers that clients saw.
//!
//! A history is *linearizable* (Herlihy & Wing, 1990) if each operation can take effect at one moment between its
//! invocation and its return, so that every answer is right. An operation of unknown outcome may take effect at any
//! moment after its invocation, or never.
//!
//! ```
//! use contract::kv::{Op, Ret};
//! use contract::{ClientId, History, Outcome, Time};
//! use seedbed_checker::{Budget, Verdict, judge_kv};
//!
//! let (alice, bob) = (ClientId(1), ClientId(2));
//! let mut history = History::default();
//! let put = history.invoke(Time(1), alice, Op::Put { key: "k".into(), value: "v".into() });
//! history.complete(Time(1_000_000), alice, put, Outcome::Ok(Ret::Done));
//! let get = history.invoke(Time(2_000_000), bob, Op::Get { key: "k".into() });
//! history.complete(Time(3_000_000), bob, get, Outcome::Ok(Ret::Value(None)));
//!
//! let Verdict::Violation(violation) = judge_kv(&history, Budget::default())? else { panic!() };
//! assert_eq!(
//!     violation.to_string(),
//!     "get(k) by c2 returned nothing at 0.003s, \
//!      but put(k, \"v\") had returned at 0.001s and nothing deleted k after it"
//! );
//! # Ok::<(), seedbed_checker::Malformed>(())
//! ```
//!
//! Reading order, by the folders of the source:
//!
//! 1. [`spec`] and [`models`]: the sequential specifications;
//! 2. `history`: validates a history ([`parts`]) and divides it into parts that are judged independently ([`division`]);
//! 3. [`judge`](mod@judge): the entry point. It picks an algorithm for each part, and shares the budget among the parts;
//! 4. `search`: the general search ([`linearizability`]), and the check of a known order ([`witness`](mod@witness));
//! 5. `register` and `polynomial`: the fast paths for registers, queues, sets and logs;
//! 6. [`explain`]: the evidence for a violation;
//! 7. [`stream`]: checking during a run, in bounded memory;
//! 8. [`weak`]: weaker consistency models;
//! 9. [`isolation`]: isolation levels of transactions;
//! 10. [`rules`]: eventual sets and counters, unique ids and logs by key.
//!
//! [`formats`] reads history files, [`generate`] makes histories for testing checkers, and `collections` holds the
//! shared data structures.
//!
//! A verdict is a function of the history and the budget alone, and it is never [`Verdict::Ok`] when the
//! checker gave up.
//!
//! The default feature `stateright` adds `FromSequential` and `spec::step`, and implements stateright's
//! `SequentialSpec` for the deterministic models.

mod collections;
pub mod explain;
pub mod formats;
mod history;
pub mod isolation;
pub mod judge;
pub mod models;
mod polynomial;
mod register;
pub mod rules;
mod search;
pub mod spec;
pub mod stream;
pub mod weak;

pub use explain::Violation;
pub use history::{division, generate, parts};
pub use judge::{
    Budget, Exhausted, Options, Resource, Verdict, judge, judge_kv, judge_kv_while, judge_while, judge_with,
};
pub use parts::Malformed;
pub use search::linearizability;
pub use search::witness::{self, witness};
#[cfg(feature = "stateright")]
pub use spec::FromSequential;
pub use spec::{Content, Decided, Keys, Reason, RegisterOp, Spec};
pub use stream::Stream;
pub use weak::{Consistency, WeakError, judge_weak};
