//! The programs of the workload `constraints`: duplicates, failing statements and reads of a transaction's own writes.

use rand::Rng;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use super::model::{COLUMNS, Condition, ID, N, OnConflict, Statement, Thing, U, W};
use super::program::{Completion, Meaning, Step};

pub(super) const COLUMN_DEFINITIONS: &str =
    "id bigint PRIMARY KEY, u bigint UNIQUE, w bigint, n bigint NOT NULL";

/// Each statement runs alone, so an index is built while others write.
const SCHEMA_CHANGES: [&[&str]; 5] = [
    &["DROP INDEX IF EXISTS by_w", "CREATE INDEX by_w ON things (w)"],
    &["DROP INDEX IF EXISTS by_w", "CREATE INDEX by_w ON things (w, n)"],
    &["DROP INDEX IF EXISTS by_w", "CREATE UNIQUE INDEX by_w ON things (w)"],
    &["DROP INDEX IF EXISTS by_w", "CREATE UNIQUE INDEX by_w ON things (w)"],
    &["TRUNCATE things"],
];

pub(super) struct StatementDraws<'a> {
    pub(super) draws: &'a mut ChaCha8Rng,
    /// Each column has about this many values, so duplicates are common.
    pub(super) values: i64,
}

fn step(statement: Statement) -> Step {
    Step::new(statement.to_string(), Meaning::Modelled(statement))
}

impl StatementDraws<'_> {
    pub(super) fn program(&mut self) -> (Vec<Step>, Completion) {
        match self.draws.random_range(0..100) {
            0..8 => {
                let texts = SCHEMA_CHANGES.choose(self.draws).expect("there are changes");
                (
                    texts.iter().map(|text| Step::new((*text).to_owned(), Meaning::Nothing)).collect(),
                    Completion::Autocommit,
                )
            }
            8..12 => {
                (vec![Step::new(self.doomed_insert().to_string(), Meaning::Fails)], Completion::Autocommit)
            }
            12..18 => (self.transaction(-1), Completion::Rollback),
            18..24 => {
                let mut steps = self.transaction(-1);
                steps.push(step(self.doomed_insert()));
                (steps, Completion::Rollback)
            }
            _ => (self.transaction(1), Completion::Commit),
        }
    }

    /// `sign` is that of the column `n` in new rows.
    fn transaction(&mut self, sign: i64) -> Vec<Step> {
        let statements = self.draws.random_range(1..=6);
        let drawn = Vec::from_iter((0..statements).map(|_| self.statement(sign)));
        [Statement::Load].into_iter().chain(drawn).map(step).collect()
    }

    fn statement(&mut self, sign: i64) -> Statement {
        match self.draws.random_range(0..100) {
            0..30 => self.insert(sign),
            30..46 => {
                let column = *[ID, U, U, W, W].choose(self.draws).expect("there are columns");
                Statement::Set { column, value: self.value(column), condition: self.condition() }
            }
            46..48 => Statement::Set { column: N, value: None, condition: self.condition() },
            48..55 => Statement::Shift(self.condition()),
            55..67 => Statement::Delete(self.condition()),
            67..69 => Statement::Reindex { is_unique: self.draws.random() },
            69 => Statement::Truncate,
            _ => Statement::Select {
                condition: self.condition(),
                order: self.draws.random_range(0..COLUMNS.len()),
                is_descending: self.draws.random(),
                limit: *[1, 2, 100_000].choose(self.draws).expect("there are limits"),
            },
        }
    }

    fn insert(&mut self, sign: i64) -> Statement {
        let column = if self.draws.random() { ID } else { U };
        let on_conflict = [OnConflict::Fail, OnConflict::Skip(column), OnConflict::Update(column)];
        let on_conflict = *on_conflict.choose(self.draws).expect("there are clauses");
        // PostgreSQL refuses to update one row twice.
        let rows =
            if matches!(on_conflict, OnConflict::Update(_)) { 1 } else { self.draws.random_range(1..=3) };
        Statement::Insert((0..rows).map(|_| self.thing(sign)).collect(), on_conflict)
    }

    /// Its second row repeats the `u` of its first, which is valid.
    fn doomed_insert(&mut self) -> Statement {
        let beyond = self.values + self.draws.random_range(0..self.values);
        let rows = [beyond, beyond + 1].map(|id| [Some(id), Some(beyond), None, Some(-1)]);
        Statement::Insert(rows.into(), OnConflict::Fail)
    }

    fn thing(&mut self, sign: i64) -> Thing {
        [self.value(ID), self.value(U), self.value(W), Some(sign * self.draws.random_range(1..=self.values))]
    }

    fn value(&mut self, column: usize) -> Option<i64> {
        let value = self.draws.random_range(0..self.values);
        (column == ID || self.draws.random_bool(0.75)).then_some(value)
    }

    fn condition(&mut self) -> Condition {
        let column = self.draws.random_range(0..COLUMNS.len());
        let least = self.draws.random_range(0..self.values);
        match self.draws.random_range(0..10) {
            0 => Condition::IsNull { column },
            1..5 => Condition::Between { column, least, most: least },
            _ => Condition::Between { column, least, most: least + self.draws.random_range(1..=self.values) },
        }
    }
}
