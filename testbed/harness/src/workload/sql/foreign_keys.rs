//! The workload `foreign-keys`: some clients add children while others remove their parents.
//!
//! A child refers to its parent's generated id, has an index for that, and holds its parent back. A pet refers to the
//! parent's number `k`, has no index, and follows each change. No id of either is declared unique, so a repeated one shows.

use std::collections::BTreeSet;

use rand::Rng;
use rand_chacha::ChaCha8Rng;

use super::program::{Breach, Completion, Meaning, Row, Step, line, number};

/// Each table has its own transaction. Clients race to create them, and on a slow cluster the locks of one large
/// transaction would expire. The clients would then roll each other back for ever.
pub(super) const SET_UP: [&str; 3] = [
    "CREATE TABLE parents (id bigserial PRIMARY KEY, k bigint UNIQUE, visits bigint DEFAULT 0)",
    "CREATE TABLE children (id bigint GENERATED ALWAYS AS IDENTITY, parent bigint REFERENCES parents); \
     CREATE INDEX ON children (parent)",
    "CREATE TABLE pets (id bigserial, owner bigint REFERENCES parents (k) ON DELETE CASCADE ON UPDATE CASCADE)",
];

/// One statement reads all tables, so they share a snapshot at any isolation level.
const CENSUS: &str = "SELECT 'parent', id, k FROM parents UNION ALL SELECT 'child', id, parent FROM children \
    UNION ALL SELECT 'pet', id, owner FROM pets";
// The columns of the census, after the kind of the row.
const ID: usize = 1;
const NUMBER: usize = 2;

pub(super) fn program(draws: &mut ChaCha8Rng, parents: u32) -> (Vec<Step>, Completion) {
    if draws.random_bool(0.15) {
        return (vec![Step::new(CENSUS.to_owned(), Meaning::Census)], Completion::Commit);
    }
    let texts = (0..draws.random_range(1..=2)).flat_map(|_| change(draws, parents));
    let steps = texts.map(|text| Step::new(text, Meaning::ChangesFamily)).collect();
    (steps, if draws.random_bool(0.1) { Completion::Rollback } else { Completion::Commit })
}

fn change(draws: &mut ChaCha8Rng, parents: u32) -> Vec<String> {
    let k = draws.random_range(0..parents);
    let other = draws.random_range(0..parents);
    let id = |k| format!("(SELECT id FROM parents WHERE k = {k})");
    let delete_parent = format!("DELETE FROM parents WHERE k = {k}");
    vec![match draws.random_range(0..100) {
        0..25 => format!("INSERT INTO parents (k) VALUES ({k}), ({other}) ON CONFLICT DO NOTHING"),
        25..45 => format!("INSERT INTO children (parent) SELECT id FROM parents WHERE k IN ({k}, {other})"),
        45..60 => format!("INSERT INTO pets (owner) VALUES ({k})"),
        60..65 => {
            format!("UPDATE children SET parent = coalesce({}, parent) WHERE parent = {}", id(other), id(k))
        }
        65..70 => format!("UPDATE parents SET visits = visits + 1 WHERE k = {k}"),
        70..77 => format!("UPDATE parents SET k = {other} WHERE k = {k}"),
        77..85 => delete_parent,
        _ => return vec![format!("DELETE FROM children WHERE parent = {}", id(k)), delete_parent],
    }]
}

pub(super) fn check_census(rows: &[&Row]) -> Result<(), Breach> {
    let of_kind = |kind: &'static str| {
        rows.iter().filter(move |row| row.first().is_some_and(|it| it.as_deref() == Some(kind)))
    };
    for (kind, parents_column) in [("child", ID), ("pet", NUMBER)] {
        let parents = BTreeSet::from_iter(of_kind("parent").map(|row| number(row, parents_column)));
        if let Some(orphan) = of_kind(kind).find(|row| !parents.contains(&number(row, NUMBER))) {
            return Err(Breach {
                check: "foreign-key",
                message: format!("the row `{}` has no parent", line(orphan)),
            });
        }
        let mut ids = BTreeSet::new();
        if let Some(twin) = of_kind(kind).find(|row| !ids.insert(number(row, ID))) {
            return Err(Breach {
                check: "unique",
                message: format!("the row `{}` repeats a generated id", line(twin)),
            });
        }
    }
    Ok(())
}
