//! The statements of the workload `constraints`, and a model that predicts their results.
//!
//! A transaction first reads the whole table. Its snapshot and its own writes then decide each further result. The table is
//! `things (id PRIMARY KEY, u UNIQUE, w, n NOT NULL)`. An index on `w` comes and goes, and may be unique.
//!
//! Uniqueness is an exception on an external database. PostgreSQL may reject a duplicate of a row that the snapshot
//! lacks. If such a row could explain a result, the client aborts the transaction and reports no finding.

use std::collections::BTreeSet;
use std::fmt::{self, Display, Formatter};

use super::program::{Rows, line};

pub(super) const COLUMNS: [&str; 4] = ["id", "u", "w", "n"];
pub(super) const ID: usize = 0;
pub(super) const U: usize = 1;
pub(super) const W: usize = 2;
/// It is negative in the rows of a transaction that must not commit.
pub(super) const N: usize = 3;

pub(super) type Thing = [Option<i64>; 4];

/// The SQLSTATE of a duplicate.
pub(crate) const UNIQUE_VIOLATION: &str = "23505";
pub(crate) const NOT_NULL_VIOLATION: &str = "23502";

#[derive(Clone, Copy)]
pub(crate) enum Condition {
    Between { column: usize, least: i64, most: i64 },
    IsNull { column: usize },
}

#[derive(Clone, Copy)]
pub(crate) enum OnConflict {
    Fail,
    /// Skips a row that has a known value in this column.
    Skip(usize),
    /// Gives the row that has the same value in this column the new `w` and `n`.
    Update(usize),
}

pub(crate) enum Statement {
    Load,
    Insert(Vec<Thing>, OnConflict),
    Set {
        column: usize,
        value: Option<i64>,
        condition: Condition,
    },
    /// Adds 1 to `w`. A scan of the index on `w` must not meet a row again (the Halloween problem).
    Shift(Condition),
    Delete(Condition),
    /// Builds the index on `w` anew.
    Reindex {
        is_unique: bool,
    },
    Truncate,
    Select {
        condition: Condition,
        order: usize,
        is_descending: bool,
        limit: usize,
    },
}

fn text(value: Option<i64>) -> String {
    value.map_or_else(|| "NULL".to_owned(), |number| number.to_string())
}

impl Display for Condition {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Between { column, least, most } if least == most => {
                write!(f, "{} = {least}", COLUMNS[column])
            }
            Self::Between { column, least, most } => {
                write!(f, "{} BETWEEN {least} AND {most}", COLUMNS[column])
            }
            Self::IsNull { column } => write!(f, "{} IS NULL", COLUMNS[column]),
        }
    }
}

impl Display for Statement {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Load => f.write_str("SELECT id, u, w, n FROM things"),
            Self::Insert(things, on_conflict) => {
                let rows =
                    Vec::from_iter(things.iter().map(|thing| format!("({})", thing.map(text).join(", "))));
                write!(f, "INSERT INTO things VALUES {}", rows.join(", "))?;
                match on_conflict {
                    OnConflict::Fail => Ok(()),
                    OnConflict::Skip(column) => write!(f, " ON CONFLICT ({}) DO NOTHING", COLUMNS[*column]),
                    OnConflict::Update(column) => {
                        write!(
                            f,
                            " ON CONFLICT ({}) DO UPDATE SET w = excluded.w, n = excluded.n",
                            COLUMNS[*column]
                        )
                    }
                }
            }
            Self::Set { column, value, condition } => {
                write!(f, "UPDATE things SET {} = {} WHERE {condition}", COLUMNS[*column], text(*value))
            }
            Self::Shift(condition) => write!(f, "UPDATE things SET w = w + 1 WHERE {condition}"),
            Self::Delete(condition) => write!(f, "DELETE FROM things WHERE {condition}"),
            Self::Reindex { is_unique } => {
                let kind = if *is_unique { "UNIQUE INDEX" } else { "INDEX" };
                write!(f, "DROP INDEX IF EXISTS by_w; CREATE {kind} by_w ON things (w)")
            }
            Self::Truncate => f.write_str("TRUNCATE things"),
            Self::Select { condition, order, is_descending, limit } => {
                let direction = if *is_descending { "DESC" } else { "ASC" };
                let order = COLUMNS[*order];
                write!(
                    f,
                    "SELECT id, u, w, n FROM things WHERE {condition} ORDER BY {order} {direction}, id {direction} LIMIT {limit}"
                )
            }
        }
    }
}

impl Statement {
    pub(crate) fn changes_schema(&self) -> bool {
        matches!(self, Self::Reindex { .. } | Self::Truncate)
    }

    pub(super) fn is_change(&self) -> bool {
        !matches!(self, Self::Load | Self::Select { .. })
    }
}

impl Condition {
    fn holds(self, thing: &Thing) -> bool {
        match self {
            Self::Between { column, least, most } => {
                thing[column].is_some_and(|value| (least..=most).contains(&value))
            }
            Self::IsNull { column } => thing[column].is_none(),
        }
    }
}

/// The way in which a result differs from the model.
#[derive(Debug, PartialEq)]
pub(crate) enum Mismatch {
    /// PostgreSQL looks for duplicates among the latest rows, and not in the snapshot. So it may rightly differ here.
    Uniqueness(String),
    Other(String),
}

/// The table as one transaction sees it.
#[derive(Clone, Default)]
pub(crate) struct TableModel {
    things: Vec<Thing>,
    /// Whether an `ON CONFLICT` has met a row. All later results then depend on that search for duplicates.
    has_met_conflict: bool,
}

impl TableModel {
    /// Follows a statement. `result` has its rows, or the SQLSTATE of a broken constraint.
    pub(crate) fn judge(
        &mut self,
        statement: &Statement,
        result: Result<&Rows, &str>,
    ) -> Result<(), Mismatch> {
        match self.compare(statement, result) {
            Err(Mismatch::Other(message)) if self.has_met_conflict => Err(Mismatch::Uniqueness(message)),
            judged => judged,
        }
    }

    fn compare(&mut self, statement: &Statement, result: Result<&Rows, &str>) -> Result<(), Mismatch> {
        self.apply(statement, result.ok())?;
        let lacks_value = self.things.iter().any(|thing| thing[N].is_none());
        let has_duplicate = self.has_duplicate(ID) || self.has_duplicate(U);
        // The index on `w` may be unique. A shift meets its duplicates row by row.
        let may_have_duplicate =
            has_duplicate || self.has_duplicate(W) || matches!(statement, Statement::Shift(_));
        match result {
            Ok(_) if lacks_value => {
                Err(Mismatch::Other("a statement stored NULL in a column that forbids it".to_owned()))
            }
            Ok(_) if has_duplicate => {
                Err(Mismatch::Uniqueness("a statement stored a unique value twice".to_owned()))
            }
            Err(UNIQUE_VIOLATION) if !may_have_duplicate => {
                Err(Mismatch::Uniqueness("a statement failed for a duplicate that does not exist".to_owned()))
            }
            Err(NOT_NULL_VIOLATION) if !lacks_value => {
                Err(Mismatch::Other("a statement failed for a NULL that does not exist".to_owned()))
            }
            _ => Ok(()),
        }
    }

    pub(crate) fn lines(&self) -> impl Iterator<Item = String> {
        self.things.iter().map(|thing| thing.map(text).join(" | "))
    }

    fn has_duplicate(&self, column: usize) -> bool {
        let mut seen = BTreeSet::new();
        self.things.iter().filter_map(|thing| thing[column]).any(|value| !seen.insert(value))
    }

    fn matching(&mut self, condition: Condition) -> impl Iterator<Item = &mut Thing> {
        self.things.iter_mut().filter(move |thing| condition.holds(thing))
    }

    fn apply(&mut self, statement: &Statement, rows: Option<&Rows>) -> Result<(), Mismatch> {
        match *statement {
            Statement::Load => return self.load(rows),
            Statement::Insert(ref things, on_conflict) => {
                things.iter().for_each(|new| self.insert(*new, on_conflict))
            }
            Statement::Set { column, value, condition } => {
                self.matching(condition).for_each(|it| it[column] = value)
            }
            Statement::Shift(condition) => {
                self.matching(condition).for_each(|it| it[W] = it[W].map(|w| w + 1))
            }
            Statement::Delete(condition) => self.things.retain(|thing| !condition.holds(thing)),
            Statement::Reindex { .. } => {}
            Statement::Truncate => self.things.clear(),
            Statement::Select { condition, order, is_descending, limit } => {
                let mut right = Vec::from_iter(self.matching(condition).map(|thing| *thing));
                // `NULL` is the largest value (PostgreSQL's manual, "Sorting Rows").
                right.sort_by_key(|thing| (thing[order].is_none(), thing[order], thing[ID]));
                if is_descending {
                    right.reverse();
                }
                right.truncate(limit);
                if things_of(rows)? != right {
                    let lines =
                        Vec::from_iter(right.iter().map(|thing| format!("({})", thing.map(text).join(", "))));
                    let right = if lines.is_empty() { "no row".to_owned() } else { lines.join(", ") };
                    return Err(Mismatch::Other(format!(
                        "a query must return {right}, by its snapshot and its own writes"
                    )));
                }
            }
        }
        Ok(())
    }

    fn load(&mut self, rows: Option<&Rows>) -> Result<(), Mismatch> {
        self.things = things_of(rows)?;
        let message = if self.things.iter().any(|thing| thing[N] < Some(0)) {
            "the table has a row of a transaction that failed"
        } else if self.has_duplicate(ID) || self.has_duplicate(U) {
            "two rows have the same value in a unique column"
        } else {
            return Ok(());
        };
        Err(Mismatch::Other(message.to_owned()))
    }

    fn insert(&mut self, new: Thing, on_conflict: OnConflict) {
        let known = match on_conflict {
            OnConflict::Fail => None,
            OnConflict::Skip(column) | OnConflict::Update(column) => {
                self.things.iter_mut().find(|thing| new[column].is_some() && thing[column] == new[column])
            }
        };
        self.has_met_conflict |= known.is_some();
        match (known, on_conflict) {
            (None, _) => self.things.push(new),
            (Some(thing), OnConflict::Update(_)) => thing[W..].copy_from_slice(&new[W..]),
            (Some(_), _) => {}
        }
    }
}

fn things_of(rows: Option<&Rows>) -> Result<Vec<Thing>, Mismatch> {
    let thing = |row: &Vec<Option<String>>| {
        let values = row.iter().map(|value| value.as_deref().map(str::parse).transpose().ok());
        let thing = values.collect::<Option<Vec<_>>>().and_then(|values| Thing::try_from(values).ok());
        thing.ok_or_else(|| {
            Mismatch::Other(format!("a query returned the row `{}`, which nobody wrote", line(row)))
        })
    };
    rows.ok_or_else(|| Mismatch::Other("a query broke a constraint".to_owned()))?.iter().map(thing).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows(text: &str) -> Rows {
        let row = |row: &str| row.split(',').map(|it| (it != "-").then(|| it.to_owned())).collect();
        text.split_whitespace().map(row).collect()
    }

    /// Whether the model accepts the last result, after the table's load and the earlier statements.
    fn accepts(statements: &[Statement], result: Result<&str, &str>) -> bool {
        let mut model = TableModel::default();
        assert_eq!(model.judge(&Statement::Load, Ok(&rows("1,5,7,0 2,-,8,0"))), Ok(()));
        let (last, earlier) = statements.split_last().expect("a case has a statement");
        earlier.iter().for_each(|statement| assert_eq!(model.judge(statement, Ok(&Rows::new())), Ok(())));
        model.judge(last, result.map(rows).as_ref().map_err(|code| *code)).is_ok()
    }

    const FIRST: Condition = Condition::Between { column: ID, least: 1, most: 1 };
    const ALL: Condition = Condition::Between { column: N, least: 0, most: 9 };

    #[test]
    fn statement_fails_exactly_if_it_breaks_a_constraint() {
        let insert = |on_conflict| Statement::Insert(vec![[3, 5, 9, 0].map(Some)], on_conflict);
        let cases = [
            (vec![insert(OnConflict::Fail)], Err(UNIQUE_VIOLATION)),
            (vec![insert(OnConflict::Skip(ID))], Err(UNIQUE_VIOLATION)),
            (vec![insert(OnConflict::Skip(U))], Ok("")),
            (vec![Statement::Delete(FIRST), insert(OnConflict::Fail)], Ok("")),
            (vec![Statement::Set { column: U, value: Some(1), condition: ALL }], Err(UNIQUE_VIOLATION)),
            (vec![Statement::Set { column: N, value: None, condition: FIRST }], Err(NOT_NULL_VIOLATION)),
        ];
        for (statements, right) in cases {
            for result in [Ok(""), Err(UNIQUE_VIOLATION), Err(NOT_NULL_VIOLATION)] {
                assert_eq!(accepts(&statements, result), result == right, "{} {result:?}", statements[0]);
            }
        }
    }

    #[test]
    fn query_shows_the_own_writes_and_no_failed_ones() {
        let select = Statement::Select { condition: ALL, order: U, is_descending: true, limit: 9 };
        let statements = [Statement::Shift(FIRST), select];
        assert!(accepts(&statements, Ok("2,-,8,0 1,5,8,0")));
        assert!(!accepts(&statements, Ok("2,-,8,0 1,5,7,0")));
        assert!(!accepts(&statements, Ok("1,5,8,0 2,-,8,0")));
        assert!(!accepts(&[Statement::Load], Ok("1,5,7,-3")));
    }
}
