//! Stage 4: a plan to bytecode, and the machine that runs it. Like SQLite's, it has registers, cursors and subroutines.
//!
//! Read `program.rs` for the instructions, and this file for the loop. The compiler is in `operators.rs`, `writes.rs` and
//! `expressions.rs`.

mod assembler;
mod buffer;
mod expressions;
mod operators;
mod program;
mod scratch;
mod writes;

use std::ops::{Index, IndexMut};

use self::assembler::Assembler;
pub(crate) use self::program::Program;
use self::program::{Instruction, Op};
use self::scratch::Scratch;
use crate::binder::tree::{Node, Register, Usage};
use crate::error::{Result, SqlState};
use crate::store::keys::RowReader;
use crate::store::{Cursor, RowChange, Store};
use crate::value::Value;

/// A server's replicas share the thread. So the machine gives way after this many instructions.
const SLICE: u64 = 1 << 12;

/// A program that emits these columns of a plan's rows. The plan uses `registers` registers.
pub(crate) fn compile(node: &Node, columns: Vec<Register>, registers: usize) -> Program {
    let mut usage = Usage::default();
    usage.add_node(node);
    usage.read.extend(&columns);
    let mut code = Assembler::new(registers, usage.read);
    code.rows(node, &mut |code| code.add(Op::Emit(columns.clone())));
    code.finish()
}

/// The rows that a program emitted. Rows without columns are only counted.
#[derive(Default)]
pub(crate) struct Output {
    pub(crate) rows: Vec<Vec<Value>>,
    pub(crate) count: u64,
    /// The written rows, if their table has a foreign key or is the parent of one.
    pub(crate) changes: Vec<RowChange>,
}

struct RegisterFile(Vec<Value>);

impl Index<&Register> for RegisterFile {
    type Output = Value;

    fn index(&self, register: &Register) -> &Value {
        &self.0[register.0]
    }
}

impl IndexMut<&Register> for RegisterFile {
    fn index_mut(&mut self, register: &Register) -> &mut Value {
        &mut self.0[register.0]
    }
}

impl RegisterFile {
    fn each<'a>(&'a self, registers: &'a [Register]) -> impl ExactSizeIterator<Item = &'a Value> + Clone {
        registers.iter().map(|register| &self[register])
    }

    fn row(&self, registers: &[Register]) -> Vec<Value> {
        self.each(registers).cloned().collect()
    }

    fn set_row(&mut self, registers: &[Register], row: impl IntoIterator<Item = Value>) {
        registers.iter().zip(row).for_each(|(register, value)| self[register] = value);
    }
}

struct Machine {
    registers: RegisterFile,
    /// The address of the next instruction.
    next: usize,
    cursors: Vec<Option<Cursor>>,
    scratch: Scratch,
    output: Output,
}

/// Runs a program to its end. Its buffers and its output share `bytes_max` of memory.
pub(crate) async fn run(program: Program, store: &mut Store, bytes_max: usize) -> Result<Output> {
    let Program { instructions, registers, slots } = program;
    let (cursors, scratch) = ((0..slots).map(|_| None).collect(), Scratch::new(slots, bytes_max));
    let mut machine =
        Machine { registers: RegisterFile(registers), next: 0, cursors, scratch, output: Output::default() };
    let mut steps = 0_u64;
    while let Some(Instruction { op, target, place }) = instructions.get(machine.next) {
        (machine.next, steps) = (machine.next + 1, steps + 1);
        if steps.is_multiple_of(SLICE) {
            store.give_way().await?;
        }
        let jumps = match op {
            Op::Next { .. }
            | Op::Insert { .. }
            | Op::Delete { .. }
            | Op::FindConflict { .. }
            | Op::Reserve { .. } => machine.access(op, store).await,
            _ => machine.compute(op),
        };
        if jumps.map_err(|error| error.at(*place))? {
            machine.next = target.expect("an instruction that can jump must have a target");
        }
    }
    Ok(machine.output)
}

impl Machine {
    /// Executes an instruction that may wait for the store. Returns whether it jumps.
    async fn access(&mut self, op: &Op, store: &mut Store) -> Result<bool> {
        let registers = &mut self.registers;
        match op {
            Op::Next { cursor, columns } => {
                let cursor =
                    self.cursors[cursor.0].as_mut().expect("a cursor must be opened before it is read");
                let Some(row) = cursor.next(store).await? else { return Ok(true) };
                let mut row = RowReader(&row);
                for (column, definition) in columns.iter().zip(&cursor.table.columns) {
                    match column {
                        Some(register) => registers[register] = row.value(definition.declared.base)?,
                        None => row.skip()?,
                    }
                }
            }
            Op::Insert { table, row } => store.insert(table, registers.row(row)).await?,
            Op::Delete { table, row } => store.delete(table, &registers.row(row)).await?,
            Op::FindConflict { table, indexes, row, stored } => {
                let Some(row) = store.find_conflict(table, indexes, &registers.row(row)).await? else {
                    return Ok(true);
                };
                registers.set_row(stored, table.decode_row(&row)?);
            }
            Op::Reserve { sequence, count, latest } => {
                if let Value::Integer(count @ 1..) = registers[count] {
                    registers[latest] = Value::Integer(store.reserve_ids(sequence, count).await?);
                }
            }
            _ => panic!("{op} does not use the store"),
        }
        Ok(false)
    }

    /// Executes any other instruction. Returns whether it jumps.
    fn compute(&mut self, op: &Op) -> Result<bool> {
        let Self { registers, scratch, .. } = self;
        match op {
            Op::Jump => return Ok(true),
            Op::JumpIf(register, value) => return Ok(registers[register] == *value),
            Op::JumpUnless(register, value) => return Ok(registers[register] != *value),
            Op::Require(comparison, left, right) => {
                return Ok(comparison.test(&registers[left], &registers[right]) != Some(true));
            }
            Op::Gosub(back) => {
                registers[back] = Value::Integer(self.next as i64);
                return Ok(true);
            }
            Op::Return(back) => {
                let Value::Integer(address) = registers[back] else { panic!("Return must follow a Gosub") };
                self.next = address as usize;
            }
            Op::Once(flag) => {
                return Ok(!std::mem::replace(&mut registers[flag], Value::Boolean(true)).is_null());
            }
            Op::CountDown(counter) => {
                if let Value::Integer(count @ 1..) = &mut registers[counter] {
                    *count -= 1;
                    return Ok(true);
                }
            }
            Op::CheckCount(count) => {
                if let Value::Integer(..0) = registers[count] {
                    return Err(
                        SqlState::InvalidRowCountInLimitClause.error("LIMIT and OFFSET cannot be negative")
                    );
                }
            }
            Op::Fail(error) => return Err(error.clone()),
            Op::Track { old, new } => {
                scratch.charge(scratch::footprint(registers.each(old).chain(registers.each(new))))?;
                let [old, new] = [old, new].map(|row| (!row.is_empty()).then(|| registers.row(row)));
                self.output.changes.push(RowChange { old, new });
            }
            Op::Emit(columns) => {
                self.output.count += 1;
                if !columns.is_empty() {
                    let row = registers.row(columns);
                    scratch.charge(scratch::footprint(&row))?;
                    self.output.rows.push(row);
                }
            }
            Op::Copy { from, into } => registers[into] = registers[from].clone(),
            Op::Call { function, arguments, into } => {
                registers[into] = function.apply(registers.each(arguments))?
            }
            Op::Open { cursor, table, index, range, tests, order } => {
                self.cursors[cursor.0] =
                    Some(Cursor::new(table.clone(), *index, &range.map(|it| &registers[it]), tests, *order));
            }
            Op::Clear(slot) => scratch.clear(*slot),
            Op::Save { buffer, key, row } => {
                scratch.key.clear();
                key.iter()
                    .for_each(|(register, direction)| direction.push(&mut scratch.key, &registers[register]));
                scratch.save(*buffer, registers.each(row))?;
            }
            Op::Seek { buffer, key } => scratch.seek(*buffer, registers.each(key)),
            Op::Restore { buffer, row } => {
                let Some(values) = scratch.restore(*buffer) else { return Ok(true) };
                registers.set_row(row, values.iter().cloned());
            }
            Op::Tally { bag, key } => {
                scratch.set_key(registers.each(key));
                return scratch.tally(*bag);
            }
            Op::Take { bag, key } => {
                scratch.set_key(registers.each(key));
                return Ok(scratch.take(*bag));
            }
            Op::Member { bag, value, into } => {
                registers[into] = scratch.member(*bag, &registers[value]).into()
            }
            Op::Accumulate { groups, key, arguments } => {
                let arguments =
                    arguments.iter().map(|(function, argument)| (*function, &registers[argument]));
                scratch.accumulate(*groups, registers.each(key), arguments)?;
            }
            Op::NextGroup { groups, key, results } => {
                let Some(group) = scratch.next_group(*groups) else { return Ok(true) };
                registers.set_row(key, group.key);
                for (accumulator, (function, result)) in group.accumulators.into_iter().zip(results) {
                    registers[result] = accumulator.result(*function)?;
                }
            }
            Op::Next { .. }
            | Op::Insert { .. }
            | Op::Delete { .. }
            | Op::FindConflict { .. }
            | Op::Reserve { .. } => {
                panic!("{op} needs the store")
            }
        }
        Ok(false)
    }
}
