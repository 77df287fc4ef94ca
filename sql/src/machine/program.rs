//! The bytecode. An instruction either falls through, or jumps to its target.

use std::fmt::{self, Display};
use std::rc::Rc;

use transaction::Order;

use crate::binder::tree::{Expr, Register};
use crate::error::{Error, Place};
use crate::planner::where_clause;
use crate::store::keys::Direction;
use crate::store::{ColumnTest, KeyRange, Sequence, Table};
use crate::text::listed;
use crate::value::{AggregateFunction, Comparison, Function, Value};

pub(crate) struct Program {
    pub(super) instructions: Vec<Instruction>,
    /// The first value of each register. Constants are never overwritten, so no instruction loads them.
    pub(super) registers: Vec<Value>,
    pub(super) slots: usize,
}

/// Names a cursor, a buffer, a bag or a table of groups.
#[derive(Clone, Copy)]
pub(super) struct Slot(pub(super) usize);

pub(super) struct Instruction {
    pub(super) op: Op,
    pub(super) target: Option<usize>,
    /// The place for its errors.
    pub(super) place: Place,
}

pub(super) enum Op {
    // Control
    Jump,
    /// Jumps if the register holds the value. Here `NULL` equals `NULL`.
    JumpIf(Register, Value),
    JumpUnless(Register, Value),
    /// Jumps unless the comparison is true.
    Require(Comparison, Register, Register),
    /// Notes the next address in the register, and jumps.
    Gosub(Register),
    Return(Register),
    /// Jumps every time but the first.
    Once(Register),
    /// Lowers a positive counter, and then jumps.
    CountDown(Register),
    /// Fails if a limit or an offset is negative.
    CheckCount(Register),
    Fail(Error),
    /// Returns a row to the caller.
    Emit(Vec<Register>),

    // Values
    Copy {
        from: Register,
        into: Register,
    },
    Call {
        function: Function,
        arguments: Vec<Register>,
        into: Register,
    },

    // Tables
    Open {
        cursor: Slot,
        table: Rc<Table>,
        index: usize,
        range: Box<KeyRange<Register>>,
        tests: Vec<ColumnTest>,
        order: Order,
    },
    /// Reads the columns that have a register. Jumps at the end.
    Next {
        cursor: Slot,
        columns: Vec<Option<Register>>,
    },
    Insert {
        table: Rc<Table>,
        row: Vec<Register>,
    },
    Delete {
        table: Rc<Table>,
        row: Vec<Register>,
    },
    /// Reads the stored row that has a unique value of `row`. Jumps if there is none.
    FindConflict {
        table: Rc<Table>,
        indexes: Vec<usize>,
        row: Vec<Register>,
        stored: Vec<Register>,
    },
    /// Takes `count` ids. `latest` gets the one before the first.
    Reserve {
        sequence: Sequence,
        count: Register,
        latest: Register,
    },
    /// Returns the change of a row to the caller, for the foreign keys. A side without a row has no registers.
    Track {
        old: Vec<Register>,
        new: Vec<Register>,
    },

    /// Empties a buffer, a bag or a table of groups.
    Clear(Slot),
    // A buffer holds rows with keys.
    Save {
        buffer: Slot,
        key: Vec<(Register, Direction)>,
        row: Vec<Register>,
    },
    /// Selects the rows with this key. `NULL` selects none, and an empty key all, in the order of their keys.
    Seek {
        buffer: Slot,
        key: Vec<Register>,
    },
    /// Reads the next selected row. Jumps at the end.
    Restore {
        buffer: Slot,
        row: Vec<Register>,
    },
    // A bag counts keys.
    /// Adds a key. Jumps if it was there.
    Tally {
        bag: Slot,
        key: Vec<Register>,
    },
    /// Removes a key once. Jumps if it was there.
    Take {
        bag: Slot,
        key: Vec<Register>,
    },
    /// Computes `IN`.
    Member {
        bag: Slot,
        value: Register,
        into: Register,
    },
    // A table of groups holds accumulators by key.
    Accumulate {
        groups: Slot,
        key: Vec<Register>,
        arguments: Vec<(AggregateFunction, Register)>,
    },
    /// Reads the key and the results of the next group. Jumps at the end.
    NextGroup {
        groups: Slot,
        key: Vec<Register>,
        results: Vec<(AggregateFunction, Register)>,
    },
}

impl Program {
    /// The constants, and one line for each instruction.
    pub(crate) fn explain(&self, lines: &mut Vec<String>) {
        let constants = self.registers.iter().enumerate().filter(|(_, value)| !value.is_null());
        lines.extend(
            constants.map(|(at, value)| format!("     {} = {}", Register(at), Expr::Constant(value.clone()))),
        );
        for (address, Instruction { op, target, .. }) in self.instructions.iter().enumerate() {
            lines.push(format!(
                "{address:>3}  {op}{}",
                target.map(|target| format!(" -> {target}")).unwrap_or_default()
            ));
        }
    }
}

impl Display for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "s{}", self.0)
    }
}

impl Display for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let calls = |calls: &[(AggregateFunction, Register)]| {
            listed(calls.iter().map(|(function, register)| format!("{function} {register}")))
        };
        match self {
            Self::Jump => write!(f, "Jump"),
            Self::JumpIf(register, value) => {
                write!(f, "JumpIf {register} is {}", Expr::Constant(value.clone()))
            }
            Self::JumpUnless(register, value) => {
                write!(f, "JumpUnless {register} is {}", Expr::Constant(value.clone()))
            }
            Self::Require(comparison, left, right) => {
                write!(f, "Require {left} {} {right}", Function::Compare(*comparison))
            }
            Self::Gosub(back) => write!(f, "Gosub {back}"),
            Self::Return(back) => write!(f, "Return {back}"),
            Self::Once(flag) => write!(f, "Once {flag}"),
            Self::CountDown(counter) => write!(f, "CountDown {counter}"),
            Self::CheckCount(count) => write!(f, "CheckCount {count}"),
            Self::Fail(error) => write!(f, "Fail {}", error.state.code()),
            Self::Emit(row) => write!(f, "Emit ({})", listed(row)),
            Self::Copy { from, into } => write!(f, "Copy {into} = {from}"),
            Self::Call { function, arguments, into } => {
                write!(f, "Call {into} = {function}({})", listed(arguments))
            }
            Self::Open { cursor, table, index, range, tests, order } => {
                let backwards = if *order == Order::Descending { " backwards" } else { "" };
                let (index, tests) = (&table.indexes[*index].name, where_clause(table, tests));
                write!(f, "Open {cursor} {} by {index} {range}{tests}{backwards}", table.name)
            }
            Self::Next { cursor, columns } => {
                write!(f, "Next {cursor} ({})", listed(columns.iter().flatten()))
            }
            Self::Insert { table, row } => write!(f, "Insert {} ({})", table.name, listed(row)),
            Self::Delete { table, row } => write!(f, "Delete {} ({})", table.name, listed(row)),
            Self::FindConflict { table, row, stored, .. } => {
                write!(f, "FindConflict {} [{}] ({})", table.name, listed(row), listed(stored))
            }
            Self::Reserve { count, latest, .. } => write!(f, "Reserve {count} after {latest}"),
            Self::Track { old, new } => write!(f, "Track ({}) ({})", listed(old), listed(new)),
            Self::Clear(slot) => write!(f, "Clear {slot}"),
            Self::Save { buffer, key, row } => {
                write!(
                    f,
                    "Save {buffer} [{}] ({})",
                    listed(key.iter().map(|(key, direction)| format!("{key}{direction}"))),
                    listed(row)
                )
            }
            Self::Seek { buffer, key } => write!(f, "Seek {buffer} [{}]", listed(key)),
            Self::Restore { buffer, row } => write!(f, "Restore {buffer} ({})", listed(row)),
            Self::Tally { bag, key } => write!(f, "Tally {bag} [{}]", listed(key)),
            Self::Take { bag, key } => write!(f, "Take {bag} [{}]", listed(key)),
            Self::Member { bag, value, into } => write!(f, "Member {into} = {value} in {bag}"),
            Self::Accumulate { groups, key, arguments } => {
                write!(f, "Accumulate {groups} [{}] ({})", listed(key), calls(arguments))
            }
            Self::NextGroup { groups, key, results } => {
                write!(f, "NextGroup {groups} [{}] ({})", listed(key), calls(results))
            }
        }
    }
}
