//! Polynomial algorithms that decide linearizability of queues, sets and logs without a search.

pub(crate) mod append_only_log;
pub(crate) mod bisection;
pub(crate) mod fifo_queue;
pub(crate) mod grow_only_set;
