//! The workload `schema-changes`: some clients alter a table while the transactions of others are open.
//!
//! Three tables make each result checkable:
//!
//! - `altered` gains columns, constraints and indexes. It is also truncated, and dropped and created again.
//! - `twin` has all columns from the start, and no index. Each transaction writes the same to both, so they must agree.
//! - `changes` names the [`CHANGES`] that are in force. A change adds its name in its own transaction.
//!
//! A writer reads none of them beforehand. That would add conflicts, which would hide a missing one.

use std::time::Duration;

use rand::Rng;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use super::program::{Breach, Completion, Meaning, Row, Step};

/// `v` is random, so it tells the versions of a row apart. `owner` may come to refer to `owners`.
const COLUMNS: &str = "k, v, u, g, owner";
const DEFINITIONS: &str = "k bigint, v bigint, u bigint, g bigint, owner bigint";
/// Without a primary key, a table has a hidden last column.
const KEYS: [&str; 4] = ["", "", ", PRIMARY KEY (k)", ", PRIMARY KEY (g, k), UNIQUE (v)"];
const CREATE_VIEW: &str = "CREATE VIEW narrow AS SELECT * FROM altered";
const CREATE_OWNERS: &str = "CREATE TABLE owners (id bigint PRIMARY KEY, code bigint)";
const FILL_OWNERS: &str = "INSERT INTO owners VALUES (0, 0), (1, 1), (2, 2) ON CONFLICT DO NOTHING";
const OWNERS: u32 = 3;

/// The columns that `altered` may gain, each with its definition.
const ADDED: [(&str, &str); 4] = [
    ("plain", "bigint"),
    ("seven", "bigint DEFAULT 7"),
    ("word", "text NOT NULL DEFAULT 'none'"),
    ("small", "bigint DEFAULT 1 CHECK (small < 90)"),
];

/// A change that adds no column of [`ADDED`].
struct Change {
    name: &'static str,
    /// The words after `ALTER TABLE altered ADD`.
    addition: &'static str,
    /// Selects the rows of `altered` that the change forbids.
    forbidden: &'static str,
}

const CHANGES: [Change; 8] = [
    Change { name: "check", addition: "CHECK (g < 4)", forbidden: "g >= 4" },
    Change {
        name: "unique",
        addition: "UNIQUE (u)",
        forbidden: "u IN (SELECT u FROM twin GROUP BY u HAVING count(*) > 1)",
    },
    Change {
        name: "primary key",
        addition: "PRIMARY KEY (u)",
        forbidden: "u IS NULL OR u IN (SELECT u FROM twin GROUP BY u HAVING count(*) > 1)",
    },
    Change {
        name: "key to id",
        addition: "FOREIGN KEY (owner) REFERENCES owners",
        forbidden: "owner IS NOT NULL AND owner NOT IN (SELECT id FROM owners)",
    },
    Change {
        name: "key to code",
        addition: "FOREIGN KEY (owner) REFERENCES owners (code)",
        forbidden: "owner IS NOT NULL AND owner NOT IN (SELECT code FROM owners)",
    },
    // The rest name columns that `twin` lacks.
    Change {
        name: "serial",
        addition: "n bigserial",
        forbidden: "n IS NULL OR n IN (SELECT n FROM altered GROUP BY n HAVING count(*) > 1)",
    },
    Change { name: "required", addition: "r bigint NOT NULL", forbidden: "r IS NULL" },
    Change {
        name: "unique default",
        addition: "d bigint DEFAULT 1 UNIQUE",
        forbidden: "d IS NULL OR (SELECT count(*) FROM twin) > 1",
    },
];
/// For the first changes, `twin` can tell the forbidden rows too.
const CHANGES_OF_OLD_COLUMNS: usize = 5;

/// The SQLSTATEs of `NOT NULL` and `CHECK`. Those of unique and foreign keys abort any workload's transaction.
const BROKEN_CONSTRAINT: &[&str] = &["23502", "23514"];
/// Also a second primary key, or a foreign key without its parent's index.
const REFUSED_CHANGE: &[&str] = &["23502", "23514", "42P16", "42830"];
/// Also a column that does not exist yet.
const REFUSED_WRITE: &[&str] = &["23502", "23514", "42703"];
/// A foreign key needs the table or the index.
const STILL_NEEDED: &[&str] = &["2BP01", "0A000"];
/// The name is taken, the column does not exist yet, or a drop has ended the build.
const REFUSED_INDEX: &[&str] = &["42P07", "42703", "57014"];

/// Each has its own transaction, as in the workload `foreign-keys`.
pub(super) fn set_up() -> Vec<String> {
    vec![
        format!("CREATE TABLE altered ({DEFINITIONS}); {CREATE_VIEW}"),
        create_twin(),
        "CREATE TABLE changes (name text PRIMARY KEY)".to_owned(),
        format!("{CREATE_OWNERS}; {FILL_OWNERS}"),
    ]
}

fn create_twin() -> String {
    let added = ADDED.map(|(name, definition)| format!("{name} {definition}")).join(", ");
    format!("CREATE TABLE twin ({DEFINITIONS}, {added})")
}

fn must(text: impl Into<String>) -> Step {
    may_fail(text, &[])
}

fn may_fail(text: impl Into<String>, refusals: &'static [&'static str]) -> Step {
    Step::new(text.into(), Meaning::Attempts { refusals })
}

/// The same statement for `altered` and for `twin`.
fn on_both(text: impl Fn(&str) -> String, refusals: &'static [&'static str]) -> Vec<Step> {
    ["altered", "twin"].map(|table| may_fail(text(table), refusals)).into()
}

/// One statement reads both tables, so they share a snapshot.
fn comparison(columns: &str, condition: &str) -> Step {
    let [altered, twin] = ["altered", "twin"]
        .map(|table| format!("SELECT '{table}', {columns} FROM {table} WHERE {condition}"));
    Step::new(format!("{altered} UNION ALL {twin}"), Meaning::ComparesTwin)
}

pub(super) struct SchemaDraws<'a> {
    pub(super) draws: &'a mut ChaCha8Rng,
    pub(super) keys: u32,
}

impl SchemaDraws<'_> {
    pub(super) fn program(&mut self) -> (Vec<Step>, Completion) {
        let mut steps = Vec::new();
        match self.draws.random_range(0..100) {
            0..10 => return (self.index_change(), Completion::Autocommit),
            10..22 => return (self.census(), Completion::Commit),
            22..55 => {
                // A transaction may use a table before and after it changes it.
                for part in 0..5 {
                    match part {
                        1 => steps.extend(self.change()),
                        _ if self.draws.random_bool(0.8) => {}
                        2 => steps.extend(self.change()),
                        4 => steps.extend(self.census()),
                        _ => steps.extend(self.write()),
                    }
                }
            }
            _ => (0..self.draws.random_range(1..=2)).for_each(|_| steps.extend(self.write())),
        }
        (steps, if self.draws.random_bool(0.1) { Completion::Rollback } else { Completion::Commit })
    }

    /// How long after its arrival a transaction stays open. A slow one outlasts several changes.
    pub(super) fn open_time(&mut self) -> Duration {
        let most = self.one_of(&[0, 0, 30, 150]);
        Duration::from_millis(self.draws.random_range(0..=most))
    }

    fn one_of<T: Copy>(&mut self, values: &[T]) -> T {
        *values.choose(self.draws).expect("there are values")
    }

    /// A number below `end`, or sometimes `NULL`.
    fn value(&mut self, end: u32) -> String {
        let value = self.draws.random_range(0..end);
        if self.draws.random_bool(0.2) { "NULL".to_owned() } else { value.to_string() }
    }

    fn condition(&mut self) -> String {
        let (column, end) =
            self.one_of(&[("k", self.keys), ("k", self.keys), ("u", 2 * self.keys), ("g", 5)]);
        let least = self.draws.random_range(0..end);
        format!("{column} BETWEEN {least} AND {}", least + self.draws.random_range(0..2))
    }

    fn row(&mut self) -> String {
        let k = self.draws.random_range(0..self.keys);
        let v: u32 = self.draws.random();
        let g = self.draws.random_range(0..5);
        format!("({k}, {v}, {}, {g}, {})", self.value(2 * self.keys), self.value(OWNERS))
    }

    fn write(&mut self) -> Vec<Step> {
        let condition = self.condition();
        let update = |set: String, refusals| {
            on_both(|table| format!("UPDATE {table} SET {set} WHERE {condition}"), refusals)
        };
        match self.draws.random_range(0..100) {
            0..45 => {
                let rows = Vec::from_iter((0..self.one_of(&[1, 1, 1, 2, 4])).map(|_| self.row())).join(", ");
                on_both(|table| format!("INSERT INTO {table} ({COLUMNS}) VALUES {rows}"), BROKEN_CONSTRAINT)
            }
            45..65 => {
                let (column, end) = self.one_of(&[
                    ("k", self.keys),
                    ("v", u32::MAX),
                    ("u", 2 * self.keys),
                    ("g", 5),
                    ("owner", OWNERS),
                ]);
                update(format!("{column} = {}", self.value(end)), BROKEN_CONSTRAINT)
            }
            65..75 => {
                let (column, _) = self.one_of(&ADDED);
                let value = format!("'{}'", self.draws.random_range(0..100));
                update(
                    format!("{column} = {}", self.one_of(&[&value[..], &value, "NULL", "DEFAULT"])),
                    REFUSED_WRITE,
                )
            }
            75..83 => on_both(|table| format!("DELETE FROM {table} WHERE {condition}"), &[]),
            83..90 => vec![must(FILL_OWNERS)],
            _ => vec![must(format!("DELETE FROM owners WHERE id = {}", self.draws.random_range(0..OWNERS)))],
        }
    }

    fn change(&mut self) -> Vec<Step> {
        let note = |name| must(format!("INSERT INTO changes VALUES ('{name}')"));
        let add = |addition: &str| may_fail(format!("ALTER TABLE altered ADD {addition}"), REFUSED_CHANGE);
        match self.draws.random_range(0..100) {
            0..25 => {
                let (name, definition) = self.one_of(&ADDED);
                vec![note(name), must(format!("ALTER TABLE altered ADD {name} {definition}"))]
            }
            25..65 => {
                // The last changes let few writes pass, so they are rare.
                let end = self.one_of(&[CHANGES_OF_OLD_COLUMNS + 1, CHANGES.len()]);
                let index = self.draws.random_range(0..end);
                let Change { name, addition, forbidden } = CHANGES[index];
                let mut steps = vec![note(name)];
                // Few tables meet a new constraint by chance.
                if index < CHANGES_OF_OLD_COLUMNS && self.draws.random_bool(0.6) {
                    steps.extend(on_both(|table| format!("DELETE FROM {table} WHERE {forbidden}"), &[]));
                }
                steps.push(add(addition));
                steps
            }
            65..73 => self.index_change(),
            73..80 => {
                let restart = self.one_of(&["", " RESTART IDENTITY"]);
                vec![must(format!("TRUNCATE altered, twin{restart}"))]
            }
            80..83 => vec![may_fail("TRUNCATE owners", STILL_NEEDED)],
            83..86 => vec![
                may_fail(self.one_of(&["DROP TABLE owners", "DROP TABLE owners CASCADE"]), STILL_NEEDED),
                must(format!("{CREATE_OWNERS}; {FILL_OWNERS}")),
                must("DELETE FROM changes WHERE name LIKE 'key to %'"),
            ],
            _ => self.reset(),
        }
    }

    /// Replaces `altered` by a table without any change.
    fn reset(&mut self) -> Vec<Step> {
        let key = self.one_of(&KEYS);
        let mut steps = vec![
            must(self.one_of(&["DROP TABLE altered CASCADE", "DROP VIEW narrow; DROP TABLE altered"])),
            must(format!("CREATE TABLE altered ({DEFINITIONS}{key}); {CREATE_VIEW}")),
            // A `TRUNCATE` of the twin would abort the writers that a faulty `DROP` lets pass.
            must(format!("DROP TABLE twin; {}; DELETE FROM changes", create_twin())),
        ];
        // An index build needs several rows to take several batches.
        if key.is_empty() {
            let rows = Vec::from_iter((0..self.keys).map(|_| self.row())).join(", ");
            steps.extend(on_both(|table| format!("INSERT INTO {table} ({COLUMNS}) VALUES {rows}"), &[]));
        }
        steps
    }

    /// Alone, a statement builds an index in several transactions.
    fn index_change(&mut self) -> Vec<Step> {
        let (name, kind, target) = self.one_of(&[
            ("by_g", "INDEX", "altered (g)"),
            ("by_g", "INDEX", "altered (g, u)"),
            ("by_u", "INDEX", "altered (u)"),
            ("by_u", "UNIQUE INDEX", "altered (u)"),
            ("by_u", "UNIQUE INDEX", "altered (u, g)"),
            ("by_seven", "INDEX", "altered (seven)"),
            ("by_code", "UNIQUE INDEX", "owners (code)"),
        ]);
        let drop = may_fail(format!("DROP INDEX IF EXISTS {name}"), STILL_NEEDED);
        let create = may_fail(format!("CREATE {kind} {name} ON {target}"), REFUSED_INDEX);
        match self.draws.random_range(0..10) {
            0 => vec![drop],
            1 => vec![create],
            _ => vec![drop, create],
        }
    }

    /// Checks the rows, and the promise of each change that is in force.
    fn census(&mut self) -> Vec<Step> {
        let view = format!("SELECT 'altered', * FROM narrow UNION ALL SELECT 'twin', {COLUMNS} FROM twin");
        let mut steps = vec![
            Step::new("SELECT name FROM changes".to_owned(), Meaning::ListsChanges),
            Step::new(view, Meaning::ComparesTwin),
            comparison(COLUMNS, &self.condition()),
        ];
        for (name, _) in ADDED {
            let condition = if name == "seven" && self.draws.random() { "seven = 7" } else { "true" };
            steps.push(Step { needs: Some(name), ..comparison(&format!("k, v, {name}"), condition) });
        }
        for Change { name, forbidden, .. } in CHANGES {
            let query = Step::new(format!("SELECT * FROM altered WHERE {forbidden}"), Meaning::FindsNothing);
            steps.push(Step { needs: Some(name), ..query });
        }
        steps
    }
}

/// The first column of each row names its table.
pub(super) fn check_twins(rows: &[&Row]) -> Result<(), Breach> {
    let [altered, twin] = ["altered", "twin"].map(|table| {
        let of_table =
            rows.iter().filter_map(|row| row.split_first()).filter(|(it, _)| it.as_deref() == Some(table));
        let mut rows = Vec::from_iter(of_table.map(|(_, values)| values));
        rows.sort();
        rows
    });
    if altered == twin {
        return Ok(());
    }
    let message = "an altered table differs from its twin, which got the same writes".to_owned();
    Err(Breach { check: "schema-change", message })
}
