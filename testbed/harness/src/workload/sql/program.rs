//! The statements of one transaction, and the actions that their results stand for.
//!
//! A query is recorded as a read of each key that its predicate covers, absent ones too. A phantom is then an ordinary
//! anti-dependency, as for [range reads](crate::workload::transactions).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use checker::isolation::{lists, registers};

use super::foreign_keys::check_census;
use super::model::Statement;
use super::schema_changes::check_twins;
use crate::history::records::{Recorded, TransactionActions};
use crate::report::Finding;
use crate::workload::Operation;

pub(super) type Row = [Option<String>];

/// The text of each value. `None` is `NULL`.
pub(crate) type Rows = Vec<Vec<Option<String>>>;

pub(crate) fn line(row: &[Option<String>]) -> String {
    Vec::from_iter(row.iter().map(|value| value.as_deref().unwrap_or("NULL"))).join(" | ")
}

/// The columns of a query's rows. Each query has the first two.
const KEY: usize = 0;
const VALUE: usize = 1;
const BALANCE: usize = 2;
const UNIQUE: usize = 2;
/// It is 1 in the rows that came from an index. The table's own columns precede it.
const SOURCE: usize = 4;

pub(crate) struct Program {
    /// The content of the column `v`. `None` if the isolation checker does not see the table.
    pub(crate) recorded: Option<Recorded>,
    pub(crate) steps: Vec<Step>,
    pub(crate) completion: Completion,
    /// As [`Step::offset`].
    pub(crate) completion_offset: Duration,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Completion {
    Commit,
    Rollback,
    /// Each step changes the schema or fails, and is a transaction of its own.
    Autocommit,
}

pub(crate) struct Step {
    pub(crate) text: String,
    pub(crate) meaning: Meaning,
    /// The step begins no sooner than this after the program's arrival.
    pub(crate) offset: Duration,
    /// The step runs only if an earlier one has [listed](Meaning::ListsChanges) this change.
    pub(crate) needs: Option<&'static str>,
}

pub(crate) enum Meaning {
    Nothing,
    BuildsIndex,
    /// The statement must break a constraint.
    Fails,
    /// The [model](super::model) predicts the result.
    Modelled(Statement),
    /// Writes parents or their children. It may break a foreign key, and must then fail.
    ChangesFamily,
    /// Reads all parents and children.
    Census,
    /// Changes rows or the schema. These SQLSTATEs only abort its transaction.
    Attempts {
        refusals: &'static [&'static str],
    },
    /// Reads the names of the schema changes that are in force.
    ListsChanges,
    /// Reads the same from an altered table and from its twin.
    ComparesTwin,
    /// Selects the rows that a constraint forbids.
    FindsNothing,
    /// Appends to a list, or writes a register.
    Writes {
        key: u64,
        value: u64,
    },
    /// No other key may be in the result.
    Reads(Vec<u64>),
    /// The rows must also come in descending order of their keys.
    ReadsDescending(Vec<u64>),
    /// Reads all accounts.
    SumsAccounts {
        keys: Vec<u64>,
        total: i64,
    },
    /// Reads all rows from the table, and then from an index those whose `column` is at least `least`.
    ComparesIndex {
        keys: Vec<u64>,
        column: usize,
        least: i64,
    },
}

impl Operation for Program {
    type Answer = TransactionActions;

    fn name(&self) -> &'static str {
        match self.completion {
            Completion::Autocommit
                if self.steps.iter().any(|step| matches!(step.meaning, Meaning::Fails)) =>
            {
                "rollback"
            }
            Completion::Autocommit => "schema change",
            Completion::Rollback => "rollback",
            Completion::Commit if self.is_write() => "read-write",
            Completion::Commit => "read-only",
        }
    }

    fn is_write(&self) -> bool {
        let changes = |step: &Step| match &step.meaning {
            Meaning::Modelled(statement) => statement.is_change(),
            other => matches!(other, Meaning::ChangesFamily | Meaning::Attempts { .. }),
        };
        self.written_keys().next().is_some()
            || self.completion == Completion::Commit && self.steps.iter().any(changes)
    }
}

impl Program {
    pub(crate) fn no_actions(&self) -> TransactionActions {
        match (self.completion, self.recorded) {
            (Completion::Autocommit, _) | (_, None) => TransactionActions::Other,
            (_, Some(Recorded::Lists)) => TransactionActions::Lists(Vec::new()),
            (_, Some(_)) => TransactionActions::Registers(Vec::new()),
        }
    }

    pub(super) fn written_keys(&self) -> impl Iterator<Item = u64> {
        self.steps.iter().filter_map(|step| match step.meaning {
            Meaning::Writes { key, .. } => Some(key),
            _ => None,
        })
    }

    pub(crate) fn possible_writes(&self) -> TransactionActions {
        let mut actions = self.no_actions();
        self.steps.iter().for_each(|step| step.record_write(&mut actions));
        actions
    }
}

pub(super) fn number(row: &Row, column: usize) -> Option<i64> {
    row.get(column)?.as_ref()?.parse().ok()
}

impl Step {
    pub(crate) fn new(text: String, meaning: Meaning) -> Self {
        Self { text, meaning, offset: Duration::ZERO, needs: None }
    }

    fn record_write(&self, actions: &mut TransactionActions) {
        let Meaning::Writes { key, value } = self.meaning else { return };
        match actions {
            TransactionActions::Lists(actions) => actions.push(lists::Action::Append { key, value }),
            TransactionActions::Registers(actions) => actions.push(registers::Action::Write { key, value }),
            TransactionActions::Other => unreachable!("a change of the schema writes no key"),
        }
    }

    /// Adds the step's actions. Fails if no state of the database could give these rows.
    pub(crate) fn record(&self, rows: &Rows, actions: &mut TransactionActions) -> Result<(), Finding> {
        let all = Vec::from_iter(rows.iter().map(Vec::as_slice));
        let checked = match &self.meaning {
            Meaning::Nothing
            | Meaning::BuildsIndex
            | Meaning::ChangesFamily
            | Meaning::Attempts { .. }
            | Meaning::ListsChanges
            | Meaning::Modelled(_)
            | Meaning::Writes { .. } => {
                self.record_write(actions);
                Ok(())
            }
            Meaning::Fails => Err(Breach {
                check: "statement",
                message: "a statement stored a unique value twice".to_owned(),
            }),
            Meaning::Census => check_census(&all),
            Meaning::ComparesTwin => check_twins(&all),
            Meaning::FindsNothing if all.is_empty() => Ok(()),
            Meaning::FindsNothing => Err(Breach {
                check: "schema-change",
                message: "a row breaks a constraint that was added to its table".to_owned(),
            }),
            Meaning::Reads(keys) => record_reads(keys, &all, actions),
            Meaning::ReadsDescending(keys) => record_reads(keys, &all, actions).and(check_descending(&all)),
            Meaning::SumsAccounts { keys, total } => {
                record_reads(keys, &all, actions).and(check_total(&all, *total))
            }
            Meaning::ComparesIndex { keys, column, least } => {
                let (of_index, of_table): (Vec<_>, Vec<_>) =
                    all.iter().partition(|row| number(row, SOURCE) == Some(1));
                let is_covered = |row: &&Row| number(row, *column).is_some_and(|value| value >= *least);
                let covered = Vec::from_iter(of_table.iter().copied().filter(is_covered));
                check_unique(&of_table)
                    .and(record_reads(keys, &of_table, actions))
                    .and(check_index(&of_index, &covered))
            }
        };
        checked.map_err(|Breach { check, message }| {
            Finding::of_run(
                check,
                message,
                [self.text.clone()].into_iter().chain(all.iter().map(|row| line(row))).collect(),
            )
        })
    }
}

/// A finding without its evidence.
pub(super) struct Breach {
    pub(super) check: &'static str,
    pub(super) message: String,
}

fn record_reads(keys: &[u64], rows: &[&Row], actions: &mut TransactionActions) -> Result<(), Breach> {
    let breach = |message: &str| Breach { check: "query-result", message: message.to_owned() };
    let mut found: BTreeMap<_, _> = keys.iter().map(|key| (*key, None)).collect();
    for row in rows {
        let place = number(row, KEY).and_then(|key| found.get_mut(&key.cast_unsigned()));
        let place = place.ok_or_else(|| breach("a query returned a row that its condition excludes"))?;
        let words = row.get(VALUE).into_iter().flatten().flat_map(|text| text.split(' '));
        let values: Result<Vec<u64>, _> = words.map(str::parse).collect();
        if place.replace(values.map_err(|_| breach("a query returned a value that nobody wrote"))?).is_some()
        {
            return Err(breach("a query returned one key twice"));
        }
    }
    for (key, values) in found {
        let values = values.unwrap_or_default();
        match actions {
            TransactionActions::Lists(actions) => actions.push(lists::Action::Read { key, values }),
            TransactionActions::Registers(actions) => {
                actions.push(registers::Action::Read { key, value: values.last().copied() })
            }
            TransactionActions::Other => unreachable!("a change of the schema reads no key"),
        }
    }
    Ok(())
}

fn check_descending(rows: &[&Row]) -> Result<(), Breach> {
    if rows.iter().rev().is_sorted_by_key(|row| number(row, KEY)) {
        return Ok(());
    }
    Err(Breach { check: "query-result", message: "a query's rows do not follow its ORDER BY".to_owned() })
}

fn check_total(rows: &[&Row], expected: i64) -> Result<(), Breach> {
    let total: i128 = rows.iter().filter_map(|row| number(row, BALANCE)).map(i128::from).sum();
    if total == expected.into() {
        return Ok(());
    }
    Err(Breach {
        check: "bank",
        message: format!("a snapshot of all accounts sums up to {total} instead of {expected}"),
    })
}

fn check_unique(rows: &[&Row]) -> Result<(), Breach> {
    for column in [KEY, UNIQUE] {
        let mut seen = BTreeSet::new();
        if let Some(value) =
            rows.iter().filter_map(|row| number(row, column)).find(|value| !seen.insert(*value))
        {
            return Err(Breach {
                check: "unique",
                message: format!("two rows have {value} in a unique column"),
            });
        }
    }
    Ok(())
}

fn check_index(of_index: &[&Row], of_table: &[&Row]) -> Result<(), Breach> {
    let sorted = |rows: &[&Row]| {
        let mut rows = Vec::from_iter(
            rows.iter().map(|row| std::array::from_fn::<_, SOURCE, _>(|column| number(row, column))),
        );
        rows.sort();
        rows
    };
    if sorted(of_index) == sorted(of_table) {
        return Ok(());
    }
    let message =
        format!("an index and its table disagree: they gave {} and {} rows", of_index.len(), of_table.len());
    Err(Breach { check: "index", message })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The actions, or the name of the failed check. `-` is `NULL`.
    fn judge(meaning: Meaning, rows: &[&str]) -> String {
        let row = |row: &&str| row.split(',').map(|it| (it != "-").then(|| it.to_owned())).collect();
        let mut actions = TransactionActions::Registers(Vec::new());
        let recorded =
            Step::new(String::new(), meaning).record(&rows.iter().map(row).collect(), &mut actions);
        recorded.map_or_else(|finding| finding.check, |()| actions.to_string())
    }

    #[test]
    fn query_reads_its_absent_keys_and_no_others() {
        let reads = |rows| judge(Meaning::Reads(vec![1, 2]), rows);
        assert_eq!(reads(&["2,7"]), "read key 1 = nothing, read key 2 = 7");
        for rows in [&["3,7"][..], &["2,7", "2,7"], &["2,x"]] {
            assert_eq!(reads(rows), "query-result", "{rows:?}");
        }
    }

    #[test]
    fn rows_must_be_in_order_only_if_the_statement_asks_for_it() {
        for form in 0..3 {
            let select = || super::super::statements::Table::Lists.select(0, form);
            let is_wrong = |rows| judge(select().meaning, rows) == "query-result";
            assert!(!is_wrong(&["30,1", "10,2", "0,3"]));
            assert_eq!(is_wrong(&["30,1", "0,3", "10,2"]), select().text.contains("ORDER BY"), "{form}");
        }
    }

    #[test]
    fn census_finds_orphans_and_repeated_ids() {
        let census = |row| judge(Meaning::Census, &["parent,1,7", "child,1,1", "pet,1,7", row]);
        assert_eq!(census("child,2,1"), judge(Meaning::Nothing, &[]));
        assert_eq!(["child,2,7", "pet,2,1", "pet,1,7"].map(census), ["foreign-key", "foreign-key", "unique"]);
    }

    #[test]
    fn accounts_must_keep_their_total() {
        let sums = |rows| judge(Meaning::SumsAccounts { keys: vec![1, 2], total: 10 }, rows);
        assert_eq!(sums(&["1,-,12", "2,7,-2"]), "read key 1 = nothing, read key 2 = 7");
        assert_eq!(sums(&["1,-,12"]), "bank");
    }

    #[test]
    fn index_must_give_exactly_the_covered_rows() {
        let compares = |more: &[&str]| {
            let meaning = Meaning::ComparesIndex { keys: vec![1, 2, 3], column: 3, least: 1 };
            judge(meaning, &[&["1,5,9,0,0", "2,6,-,1,0"], more].concat())
        };
        assert_eq!(compares(&["2,6,-,1,1"]), "read key 1 = 5, read key 2 = 6, read key 3 = nothing");
        for more in [&[][..], &["2,4,-,1,1"], &["2,6,-,1,1", "2,6,-,1,1"], &["2,6,-,1,1", "1,5,9,0,1"]] {
            assert_eq!(compares(more), "index", "{more:?}");
        }
        assert_eq!(compares(&["2,6,-,1,1", "3,7,9,0,0"]), "unique");
    }
}
