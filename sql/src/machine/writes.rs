//! The code of `INSERT`, `UPDATE` and `DELETE`.

use super::assembler::{Assembler, Label};
use super::operators::Consumer;
use super::program::{Op, Slot};
use crate::binder::tree::{Expr, Node, OnConflict, Register, Write};
use crate::error::{Place, SqlState};
use crate::store::Sequence;
use crate::value::{Arithmetic, Function, Value};

/// An identity column of the new rows. A row with `NULL` there gets an id.
struct IdColumn {
    sequence: Sequence,
    column: Register,
    /// The number of such rows.
    count: Register,
    /// The id before the next one.
    latest: Register,
}

impl Assembler {
    /// All reads come first, or the statement would meet its own rows. All deletions come next, so that `SET id = id + 1`
    /// succeeds in any order of rows.
    pub(super) fn write(&mut self, input: &Node, write: &Write, consume: Consumer<'_>) {
        let Write { table, old, new, place, .. } = write;
        let buffer = self.slot();
        let id_columns = self.id_columns(write);
        self.save(input, buffer, &mut |code| {
            for ids in &id_columns {
                code.if_null(ids.column, |code| code.increase(ids.count, 1, *place));
            }
            Vec::new()
        });
        if !old.is_empty() {
            self.restore(input, buffer, Vec::new(), &mut |code| {
                code.add_at(Op::Delete { table: table.clone(), row: old.clone() }, *place);
                if new.is_empty() {
                    code.track(write, old);
                    consume(code);
                }
            });
        }
        if new.is_empty() {
            return;
        }
        for &IdColumn { sequence, count, latest, .. } in &id_columns {
            self.add_at(Op::Reserve { sequence, count, latest }, *place);
        }
        self.restore(input, buffer, Vec::new(), &mut |code| {
            for ids in &id_columns {
                code.if_null(ids.column, |code| {
                    code.increase(ids.latest, ids.sequence.identity.increment, *place);
                    code.copy(ids.latest, ids.column);
                });
            }
            code.insert(write, consume);
        });
    }

    fn id_columns(&mut self, Write { table, new, .. }: &Write) -> Vec<IdColumn> {
        let columns = table.columns.iter().zip(new).filter_map(|(definition, &column)| {
            let sequence = definition.sequence?;
            let count = self.register();
            self.set(count, Value::Integer(0));
            Some(IdColumn { sequence, column, count, latest: self.register() })
        });
        columns.collect()
    }

    fn if_null(&mut self, register: Register, body: impl FnOnce(&mut Self)) {
        self.block(|code, end| {
            code.jump(Op::JumpUnless(register, Value::Null), end);
            body(code);
        });
    }

    fn increase(&mut self, into: Register, step: i64, place: Place) {
        let arguments = vec![into, self.constant(Value::Integer(step))];
        self.add_at(Op::Call { function: Function::Arithmetic(Arithmetic::Add), arguments, into }, place);
    }

    fn insert(&mut self, write: &Write, consume: Consumer<'_>) {
        self.check(write);
        self.block(|code, skip| {
            match &write.on_conflict {
                Some(on_conflict) => code.resolve_conflict(write, on_conflict, skip),
                None => code.track(write, &write.old),
            }
            code.add_at(Op::Insert { table: write.table.clone(), row: write.new.clone() }, write.place);
            consume(code);
        });
    }

    /// Falls through once the new row can be inserted.
    fn resolve_conflict(&mut self, write: &Write, on_conflict: &OnConflict, skip: Label) {
        let Write { table, new, place, .. } = write;
        let OnConflict { indexes, stored, condition, updated, refuses_own_rows } = on_conflict;
        // The bag has the unique values of the rows that the statement has written.
        let own_rows = refuses_own_rows.then(|| self.slot());
        let key = Vec::from_iter(table.indexes[indexes[0]].columns.iter().map(|at| new[*at]));
        self.block(|code, resolved| {
            code.block(|code, is_free| {
                let find = Op::FindConflict {
                    table: table.clone(),
                    indexes: indexes.clone(),
                    row: new.clone(),
                    stored: stored.clone(),
                };
                code.jump(find, is_free);
                if let Some(bag) = own_rows {
                    code.refuse_own_row(bag, key.clone(), *place);
                }
                code.require(condition, skip);
                code.assign_together(updated, new);
                code.check(write);
                code.add_at(Op::Delete { table: table.clone(), row: stored.clone() }, *place);
                code.track(write, stored);
                code.jump(Op::Jump, resolved);
            });
            code.track(write, &[]);
        });
        if let Some(bag) = own_rows {
            self.block(|code, next| code.jump(Op::Tally { bag, key }, next));
        }
    }

    fn refuse_own_row(&mut self, bag: Slot, key: Vec<Register>, place: Place) {
        let error = SqlState::CardinalityViolation
            .error("DO UPDATE would change one row twice; remove the duplicate");
        self.block(|code, end| {
            code.block(|code, is_own| {
                code.jump(Op::Take { bag, key }, is_own);
                code.jump(Op::Jump, end);
            });
            code.add_at(Op::Fail(error), place);
        });
    }

    fn check(&mut self, write: &Write) {
        for (breach, check) in write.breaches.iter().zip(&write.table.checks) {
            self.block(|code, holds| {
                code.require(breach, holds);
                code.add_at(Op::Fail(check.violation()), write.place);
            });
        }
    }

    fn track(&mut self, write: &Write, old: &[Register]) {
        if !write.table.foreign_keys.is_empty() || !write.table.children.is_empty() {
            self.add(Op::Track { old: old.to_vec(), new: write.new.clone() });
        }
    }

    /// The expressions may read the registers that they are to set.
    fn assign_together(&mut self, exprs: &[Expr], registers: &[Register]) {
        let copies = Vec::from_iter(exprs.iter().map(|_| self.register()));
        exprs.iter().zip(&copies).for_each(|(expr, copy)| self.assign(expr, *copy));
        copies.iter().zip(registers).for_each(|(copy, register)| self.copy(*copy, *register));
    }
}
