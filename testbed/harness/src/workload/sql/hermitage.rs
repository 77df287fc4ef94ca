//! The cases of Martin Kleppmann's Hermitage (github.com/ept/hermitage), as appends to lists.
//!
//! Three clients play one case in each round, on new keys. They share only the clock: each move has its own time. A client
//! whose statement waits for a lock falls behind, as a session in Hermitage does. The checker judges the history, so no
//! case has an expected result.

use std::time::Duration;

use contract::ClientId;

use self::Move::{Append, Commit, Read, Rollback, Select};
use super::program::{Completion, Program};
use super::statements::{GROUP, Table};
use crate::spec::arrivals::mean_gap;
use crate::spec::{RunSpec, SqlSpec};

#[derive(Clone, Copy)]
enum Move {
    Read(u64),
    Append(u64),
    /// Reads all lists of the round by a predicate.
    Select,
    Commit,
    Rollback,
}

const X: u64 = 0;
const Y: u64 = 1;
/// No case has more moves.
const MOVES_MAX: u32 = 12;

/// The moves of each case in order, each with the number of its client.
#[rustfmt::skip]
const CASES: [&[(usize, Move)]; 11] = [
    // G0: write cycles.
    &[(1, Append(X)), (2, Append(X)), (1, Append(Y)), (1, Commit), (2, Append(Y)), (2, Commit), (3, Select), (3, Commit)],
    // G1a: aborted reads.
    &[(1, Append(X)), (2, Read(X)), (1, Rollback), (2, Read(X)), (2, Commit)],
    // G1b: intermediate reads.
    &[(1, Append(X)), (2, Read(X)), (1, Append(X)), (1, Commit), (2, Read(X)), (2, Commit)],
    // G1c: circular information flow.
    &[(1, Append(X)), (2, Append(Y)), (1, Read(Y)), (2, Read(X)), (1, Commit), (2, Commit)],
    // OTV: an observed transaction vanishes.
    &[
        (1, Append(X)), (1, Append(Y)), (2, Append(X)), (1, Commit), (3, Read(X)), (2, Append(Y)), (3, Read(Y)),
        (2, Commit), (3, Read(Y)), (3, Read(X)), (3, Commit),
    ],
    // PMP: a predicate with many preceders.
    &[(1, Select), (2, Append(X)), (2, Commit), (1, Select), (1, Commit)],
    // P4: lost updates.
    &[(1, Read(X)), (2, Read(X)), (1, Append(X)), (2, Append(X)), (1, Commit), (2, Commit), (3, Read(X)), (3, Commit)],
    // G-single: read skew.
    &[(1, Read(X)), (2, Append(X)), (2, Append(Y)), (2, Commit), (1, Read(Y)), (1, Commit), (3, Select), (3, Commit)],
    // G2-item: write skew.
    &[
        (1, Read(X)), (1, Read(Y)), (2, Read(X)), (2, Read(Y)), (1, Append(X)), (2, Append(Y)), (1, Commit), (2, Commit),
        (3, Select), (3, Commit),
    ],
    // G2: write skew over a predicate.
    &[(1, Select), (2, Select), (1, Append(X)), (2, Append(Y)), (1, Commit), (2, Commit), (3, Select), (3, Commit)],
    // G2 with a read-only transaction (Fekete, O'Neil and O'Neil, SIGMOD Record 2004).
    &[(1, Read(Y)), (2, Append(Y)), (2, Commit), (3, Select), (3, Commit), (1, Append(X)), (1, Read(X)), (1, Commit)],
];

/// One client's part in the cases.
pub(super) struct Role {
    /// The client's number in each case, from 1.
    number: usize,
    /// Each three clients form a team with its own keys.
    team: u64,
    teams: u64,
    /// The time between two moves.
    beat: Duration,
    round: u64,
}

impl Role {
    pub(super) fn of(spec: &RunSpec, me: ClientId) -> Self {
        let (workload, place) = (spec.workload_of(me), me.slot() / spec.workloads.len());
        let round = Duration::from_secs_f64(
            mean_gap(spec, workload).min(spec.workloads[workload].timeout.as_secs_f64() / 2.0),
        );
        Self {
            number: place % SqlSpec::HERMITAGE_CLIENTS + 1,
            team: (place / SqlSpec::HERMITAGE_CLIENTS) as u64 * spec.workloads.len() as u64 + workload as u64,
            teams: spec.world.clients.into(),
            beat: round / MOVES_MAX,
            round: 0,
        }
    }

    /// The client's transaction in the next case, if it has one.
    pub(super) fn next_round(&mut self) -> Option<Program> {
        let case = CASES[self.round as usize % CASES.len()];
        let first = (self.round * self.teams + self.team) * GROUP;
        self.round += 1;
        let mut steps = Vec::new();
        for (position, &(_, action)) in (0..).zip(case).filter(|(_, (client, _))| *client == self.number) {
            let offset = self.beat * position;
            let mut step = match action {
                Read(list) => Table::Cases.read(first + list),
                Append(list) => Table::Cases.write(first + list, (position + 1).into()),
                Select => Table::Cases.select(first, 0),
                Commit | Rollback => {
                    let completion =
                        if matches!(action, Commit) { Completion::Commit } else { Completion::Rollback };
                    return Some(Program {
                        completion_offset: offset,
                        ..Table::Cases.program(steps, completion)
                    });
                }
            };
            step.offset = offset;
            steps.push(step);
        }
        assert!(steps.is_empty(), "each transaction of a case must end");
        None
    }
}
