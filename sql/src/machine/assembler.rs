//! A program under construction: its instructions, labels, registers and slots.

use super::program::{Instruction, Op, Program, Slot};
use crate::binder::tree::{Register, Registers};
use crate::error::Place;
use crate::value::Value;

/// An address that may not be known yet.
#[derive(Clone, Copy)]
pub(super) struct Label(usize);

pub(super) struct Assembler {
    /// Until [`Assembler::finish`], its targets are labels.
    program: Program,
    addresses: Vec<Option<usize>>,
    /// The registers that the plan reads. Other columns are neither decoded nor saved.
    pub(super) live: Registers,
}

impl Assembler {
    /// The plan already uses `registers` registers.
    pub(super) fn new(registers: usize, live: Registers) -> Self {
        Self {
            program: Program { instructions: Vec::new(), registers: vec![Value::Null; registers], slots: 0 },
            addresses: Vec::new(),
            live,
        }
    }

    pub(super) fn finish(mut self) -> Program {
        for target in
            self.program.instructions.iter_mut().filter_map(|instruction| instruction.target.as_mut())
        {
            *target = self.addresses[*target].expect("every label must get an address");
        }
        self.program
    }

    pub(super) fn constant(&mut self, value: Value) -> Register {
        self.program.registers.push(value);
        Register(self.program.registers.len() - 1)
    }

    pub(super) fn register(&mut self) -> Register {
        self.constant(Value::Null)
    }

    pub(super) fn slot(&mut self) -> Slot {
        self.program.slots += 1;
        Slot(self.program.slots - 1)
    }

    pub(super) fn label(&mut self) -> Label {
        self.addresses.push(None);
        Label(self.addresses.len() - 1)
    }

    /// Gives a label the address of the next instruction.
    pub(super) fn mark(&mut self, label: Label) {
        self.addresses[label.0] = Some(self.program.instructions.len());
    }

    /// Adds code with a label for its end.
    pub(super) fn block(&mut self, body: impl FnOnce(&mut Self, Label)) {
        let end = self.label();
        body(self, end);
        self.mark(end);
    }

    /// Adds a loop. `next` fetches each row, and jumps at the end.
    pub(super) fn repeat(&mut self, next: Op, place: Place, body: impl FnOnce(&mut Self)) {
        let (start, end) = (self.label(), self.label());
        self.mark(start);
        self.program.instructions.push(Instruction { op: next, target: Some(end.0), place });
        body(self);
        self.jump(Op::Jump, start);
        self.mark(end);
    }

    /// Adds code that runs only the first time, if `is_once`.
    pub(super) fn once_if(&mut self, is_once: bool, body: impl FnOnce(&mut Self)) {
        self.block(|code, end| {
            if is_once {
                let flag = code.register();
                code.jump(Op::Once(flag), end);
            }
            body(code);
        });
    }

    pub(super) fn add(&mut self, op: Op) {
        self.add_at(op, Place::default());
    }

    /// Adds an instruction that can fail.
    pub(super) fn add_at(&mut self, op: Op, place: Place) {
        self.program.instructions.push(Instruction { op, target: None, place });
    }

    pub(super) fn jump(&mut self, op: Op, target: Label) {
        self.program.instructions.push(Instruction { op, target: Some(target.0), place: Place::default() });
    }

    pub(super) fn copy(&mut self, from: Register, into: Register) {
        if from != into {
            self.add(Op::Copy { from, into });
        }
    }

    pub(super) fn set(&mut self, register: Register, value: Value) {
        let from = self.constant(value);
        self.copy(from, register);
    }
}
