//! The tables and statements of each workload.
//!
//! In every table, `k` is the key for the checker, and `v` its list or register. The last digit of a key is that of its
//! table, so the tables share no key.

use std::time::Duration;

use contract::{ClientId, Time};
use rand::Rng;
use rand_chacha::ChaCha8Rng;
use sim::rng::{Keys, Purpose};

use super::constraints::{self, StatementDraws};
use super::foreign_keys;
use super::hermitage::Role;
use super::program::{Completion, Meaning, Program, Step};
use super::schema_changes::{self, SchemaDraws};
use crate::history::records::{Recorded, SharedRecords};
use crate::history::written::WrittenKey;
use crate::spec::RunSpec;
use crate::workload::retirement::Retirement;
use crate::workload::transactions::{OPENING, TransactionBody, TransactionGenerator, TransactionOp};
use crate::workload::{Arrival, Workload};

/// This many lists share a value in the column `c`. A predicate selects them.
pub(super) const GROUP: u64 = 4;
/// Only the first write of a key can be a phantom. So the workload `predicate` takes new keys this often.
const GENERATION: Duration = Duration::from_millis(500);
/// The shares of the workload `index` that rebuild the index, and that compare one with the table.
const REBUILDS: f64 = 0.08;
const COMPARISONS: f64 = 0.25;

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Table {
    Lists,
    Registers,
    Accounts,
    /// The lists of the workload `predicate`.
    Items,
    /// The registers of the workload `index`.
    Entries,
    /// The lists of the workload `hermitage`.
    Cases,
    /// The table of the workload `constraints`. It has neither `k` nor `v`.
    Things,
    /// The first of the tables of the workload `foreign-keys`. None has a `v`.
    Parents,
    /// The first of the tables of the workload `schema-changes`. The isolation checker sees none.
    Altered,
}

impl Table {
    fn name(self) -> &'static str {
        ["lists", "registers", "accounts", "items", "entries", "cases", "things", "parents", "altered"]
            [self as usize]
    }

    fn has_lists(self) -> bool {
        matches!(self, Self::Lists | Self::Items | Self::Cases)
    }

    fn key(self, number: impl Into<u64>) -> u64 {
        10 * number.into() + self as u64
    }

    pub(super) fn program(self, steps: Vec<Step>, completion: Completion) -> Program {
        let recorded = if self.has_lists() { Recorded::Lists } else { Recorded::Registers };
        let recorded = (!matches!(self, Self::Things | Self::Parents | Self::Altered)).then_some(recorded);
        Program { recorded, steps, completion, completion_offset: Duration::ZERO }
    }

    pub(super) fn read(self, number: u64) -> Step {
        self.read_key(self.key(number))
    }

    fn read_key(self, key: u64) -> Step {
        Step::new(format!("SELECT k, v FROM {} WHERE k = {key}", self.name()), Meaning::Reads(vec![key]))
    }

    /// Reads the group of a list by one of three equivalent predicates.
    pub(super) fn select(self, number: u64, form: u8) -> Step {
        let group = number / GROUP;
        let keys = Vec::from_iter((0..GROUP).map(|place| self.key(group * GROUP + place)));
        let (predicate, meaning) = match form {
            0 => (format!("c = {group}"), Meaning::Reads(keys)),
            1 => (format!("c >= {group} AND {} > c", group + 1), Meaning::Reads(keys)),
            _ => (
                format!("k BETWEEN {} AND {} ORDER BY k DESC", keys[0], keys[keys.len() - 1]),
                Meaning::ReadsDescending(keys),
            ),
        };
        Step::new(format!("SELECT k, v FROM {} WHERE {predicate}", self.name()), meaning)
    }

    pub(super) fn write(self, number: u64, value: u64) -> Step {
        let (table, key, group) = (self.name(), self.key(number), number / GROUP);
        let (row, new) = match self.has_lists() {
            true => (format!("{key}, '{value}', {group}"), format!("{table}.v || ' {value}'")),
            false => (format!("{key}, {value}"), value.to_string()),
        };
        let text = format!("INSERT INTO {table} VALUES ({row}) ON CONFLICT (k) DO UPDATE SET v = {new}");
        Step::new(text, Meaning::Writes { key, value })
    }
}

enum Source {
    /// The transactions of the key-value workloads.
    Transactions(Box<TransactionGenerator>),
    Hermitage(Role),
    Constraints,
    ForeignKeys,
    SchemaChanges,
}

/// Generates one client's programs. No program depends on the outcome of an earlier one.
pub(crate) struct ProgramGenerator {
    /// The number of arrivals so far.
    drawn: u64,
    table: Table,
    keys: u32,
    source: Source,
    retirement: Option<Retirement>,
    has_reads: bool,
    draws: ChaCha8Rng,
}

impl ProgramGenerator {
    pub(crate) fn new(spec: &RunSpec, me: ClientId, records: &SharedRecords) -> Self {
        let workload = &spec.workloads[spec.workload_of(me)];
        let store = spec.transactions.as_ref().expect("a run with SQL has transactions");
        let table =
            super::table_of(&workload.kind).expect("validation refuses other workloads for SQL clients");
        let source = match table {
            Table::Cases => Source::Hermitage(Role::of(spec, me)),
            Table::Things => Source::Constraints,
            Table::Parents => Source::ForeignKeys,
            Table::Altered => Source::SchemaChanges,
            _ => Source::Transactions(Box::new(TransactionGenerator::new(spec.seed, me, workload, store))),
        };
        let draws = Keys::new(spec.seed).stream(Purpose::new("statements"), u64::from(me.0));
        let retirement = Retirement::of(spec, me, records);
        Self { drawn: 0, table, keys: store.keys, source, retirement, has_reads: workload.reads > 0.0, draws }
    }

    fn all_keys(&self) -> Vec<u64> {
        (0..self.keys).map(|number| self.table.key(number)).collect()
    }

    /// Whether the programs can be judged only if all their statements read one snapshot.
    pub(crate) fn needs_snapshot(&self) -> bool {
        matches!(self.table, Table::Things | Table::Altered)
    }

    /// For each table, the statements that create it.
    pub(crate) fn set_up(&self) -> Vec<String> {
        let columns = match self.table {
            Table::Lists | Table::Items | Table::Cases => "k bigint PRIMARY KEY, v text, c bigint",
            Table::Registers => "k bigint PRIMARY KEY, v bigint",
            Table::Accounts => "k bigint PRIMARY KEY, v bigint, balance bigint",
            Table::Things => constraints::COLUMN_DEFINITIONS,
            Table::Parents => return foreign_keys::SET_UP.map(str::to_owned).into(),
            Table::Altered => return schema_changes::set_up(),
            Table::Entries => {
                "id bigint PRIMARY KEY, k bigint NOT NULL UNIQUE, v bigint, u bigint UNIQUE, g bigint"
            }
        };
        let mut text = format!("CREATE TABLE {} ({columns})", self.table.name());
        if self.table == Table::Accounts {
            let rows = Vec::from_iter(self.all_keys().iter().map(|key| format!("({key}, NULL, {OPENING})")));
            text += &format!("; INSERT INTO accounts VALUES {}", rows.join(", "));
        }
        vec![text]
    }

    /// The next program, on the way to this arrival. `None` if the client has no part in that round.
    fn draw(&mut self, arrival: Arrival) -> Option<Program> {
        let is_skipped = self.drawn < arrival.number;
        self.drawn += 1;
        let transactions = match &mut self.source {
            Source::Hermitage(role) => return role.next_round(),
            Source::Constraints => {
                let (steps, completion) =
                    StatementDraws { draws: &mut self.draws, values: self.keys.into() }.program();
                return Some(self.table.program(steps, completion));
            }
            Source::ForeignKeys => {
                let (steps, completion) = foreign_keys::program(&mut self.draws, self.keys);
                return Some(self.table.program(steps, completion));
            }
            Source::SchemaChanges => {
                let mut draws = SchemaDraws { draws: &mut self.draws, keys: self.keys };
                let (steps, completion) = draws.program();
                return Some(Program {
                    completion_offset: draws.open_time(),
                    ..self.table.program(steps, completion)
                });
            }
            Source::Transactions(transactions) => transactions,
        };
        let mut body = transactions.draw().0;
        if !is_skipped && let Some(retirement) = &self.retirement {
            body.use_live_keys(retirement);
        }
        let steps = match body {
            TransactionBody::Registers(ops) if self.table == Table::Entries => {
                return Some(self.of_index(&ops));
            }
            TransactionBody::Lists(ops) | TransactionBody::Registers(ops) => {
                ops.into_iter().map(|op| self.step(op, arrival.due)).collect()
            }
            TransactionBody::Transfer { from, to, amount } => {
                let changes = [(from, '-', transactions.value()), (to, '+', transactions.value())];
                changes.into_iter().flat_map(|change| transfer_steps(change, amount)).collect()
            }
            TransactionBody::Total { accounts } => {
                let total = (u64::from(accounts) * OPENING).cast_signed();
                let meaning = Meaning::SumsAccounts { keys: self.all_keys(), total };
                vec![Step::new("SELECT k, v, balance FROM accounts".to_owned(), meaning)]
            }
            TransactionBody::Ranges { .. } | TransactionBody::Nothing => {
                unreachable!("validation refuses these workloads for SQL clients")
            }
        };
        Some(self.table.program(steps, Completion::Commit))
    }

    fn step(&mut self, op: TransactionOp, due: Time) -> Step {
        let is_predicate = self.table == Table::Items;
        let generation = due.since(Time::ZERO).div_duration_f64(GENERATION) as u64;
        let first = if is_predicate { generation * u64::from(self.keys).next_multiple_of(GROUP) } else { 0 };
        match op {
            TransactionOp::Read(number) if is_predicate => {
                self.table.select(first + u64::from(number), self.draws.random_range(0..3))
            }
            TransactionOp::Read(number) => self.table.read(number.into()),
            TransactionOp::Write(number, value) => self.table.write(first + u64::from(number), value),
        }
    }

    fn of_index(&mut self, ops: &[TransactionOp]) -> Program {
        let choice: f64 = self.draws.random();
        if choice < REBUILDS {
            let create = match self.draws.random() {
                true => "CREATE INDEX by_g ON entries (g)",
                false => "CREATE UNIQUE INDEX by_g ON entries (g, v)",
            };
            let steps = [("DROP INDEX IF EXISTS by_g", Meaning::Nothing), (create, Meaning::BuildsIndex)];
            let steps = steps.map(|(text, meaning)| Step::new(text.to_owned(), meaning));
            return self.table.program(steps.into(), Completion::Autocommit);
        }
        let steps = if choice < REBUILDS + COMPARISONS {
            // A comparison runs alone. PostgreSQL checks a new row against the latest rows, not against the snapshot, so a
            // writer may rightly see a unique value twice.
            vec![self.comparison()]
        } else {
            ops.iter().flat_map(|op| self.entry_steps(*op)).collect()
        };
        self.table.program(steps, Completion::Commit)
    }

    /// One statement reads both sides, so they share a snapshot at any isolation level.
    fn comparison(&mut self) -> Step {
        let (column, name) =
            [(0, "k"), (2, "u"), (3, "g"), (3, "g")][self.draws.random_range(0..4_u8) as usize];
        let least = self.draws.random_range(0..2);
        let text = format!(
            "SELECT k, v, u, g, 0 FROM entries UNION ALL SELECT k, v, u, g, 1 FROM entries WHERE {name} >= {least}"
        );
        Step::new(text, Meaning::ComparesIndex { keys: self.all_keys(), column, least })
    }

    /// A write either updates the row, or replaces it by one with another primary key.
    fn entry_steps(&mut self, op: TransactionOp) -> Vec<Step> {
        let (key, value) = match op {
            TransactionOp::Read(number) => return vec![self.table.read(number.into())],
            TransactionOp::Write(number, value) => (self.table.key(number), value),
        };
        let (u, g) = (self.draws.random_range(0..4 * self.keys), self.draws.random_range(0..4_u8));
        let u = if self.draws.random() { u.to_string() } else { "NULL".to_owned() };
        let insert = format!("INSERT INTO entries VALUES ({value}, {key}, {value}, {u}, {g})");
        let meaning = Meaning::Writes { key, value };
        if self.draws.random() {
            return vec![Step::new(
                format!("{insert} ON CONFLICT (k) DO UPDATE SET v = {value}, u = {u}, g = {g}"),
                meaning,
            )];
        }
        vec![
            Step::new(format!("DELETE FROM entries WHERE k = {key}"), Meaning::Nothing),
            Step::new(insert, meaning),
        ]
    }
}

impl Workload<Program> for ProgramGenerator {
    fn generate(&mut self, arrival: Arrival) -> Option<Program> {
        // Skipped arrivals still consume their draws.
        while self.drawn < arrival.number {
            self.draw(arrival);
        }
        self.draw(arrival)
    }

    fn written_keys(&self, program: &Program) -> Vec<WrittenKey> {
        program.written_keys().map(WrittenKey::Number).collect()
    }

    fn read_of(&self, key: &WrittenKey) -> Option<Program> {
        let WrittenKey::Number(key) = *key else { return None };
        self.has_reads.then(|| self.table.program(vec![self.table.read_key(key)], Completion::Commit))
    }
}

/// Reads an account and changes its balance, which may become negative. `v` tells the checker the row's version.
fn transfer_steps((number, sign, value): (u32, char, u64), amount: u64) -> [Step; 2] {
    let key = Table::Accounts.key(number);
    let text = format!("UPDATE accounts SET balance = balance {sign} {amount}, v = {value} WHERE k = {key}");
    [Table::Accounts.read(number.into()), Step::new(text, Meaning::Writes { key, value })]
}
