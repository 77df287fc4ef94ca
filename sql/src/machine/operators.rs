//! The code of a plan's operators.
//!
//! Each operator compiles to a loop around the code of its consumer, so a row stays in its registers on the way up
//! (Neumann, "Efficiently Compiling Efficient Query Plans for Modern Hardware", §3.2). The consumer's code is added
//! exactly once. An operator with several sources of rows calls it as a subroutine.

use super::assembler::Assembler;
use super::program::{Op, Slot};
use crate::binder::tree::{Aggregate, Expr, Join, Node, Operator, Register, Scan};
use crate::error::Place;
use crate::parser::ast::SetOperator;
use crate::store::keys::Direction;
use crate::value::Value;

/// Adds the code that takes one row. That code falls through to get the next.
pub(super) type Consumer<'a> = &'a mut dyn FnMut(&mut Assembler);

impl Assembler {
    pub(super) fn rows(&mut self, Node { operator, inputs }: &Node, consume: Consumer<'_>) {
        match operator {
            Operator::Values { columns, rows } => self.constant_rows(columns, rows, consume),
            Operator::Scan(scan) => self.scan(scan, consume),
            Operator::Filter(conditions) => {
                self.rows(&inputs[0], &mut |code| code.filter(conditions, consume))
            }
            Operator::Project(outputs) => self.rows(&inputs[0], &mut |code| {
                outputs.iter().for_each(|(register, expr)| code.assign(expr, *register));
                consume(code);
            }),
            Operator::Join(join) => self.join(join, inputs, consume),
            Operator::Aggregate { keys, aggregates } => self.aggregate(&inputs[0], keys, aggregates, consume),
            Operator::Distinct(columns) => self.distinct(&inputs[0], columns, consume),
            Operator::Sort(keys) => {
                let buffer = self.slot();
                self.save(&inputs[0], buffer, &mut |_| keys.clone());
                self.restore(&inputs[0], buffer, Vec::new(), consume);
            }
            Operator::Limit { limit, offset, place } => {
                self.limit(&inputs[0], [limit, offset], *place, consume)
            }
            Operator::Set { operator, columns } => self.set_operation(*operator, inputs, columns, consume),
            Operator::Write(write) => self.write(&inputs[0], write, consume),
        }
    }

    /// Lets `produce` use the consumer any number of times.
    fn subroutine(&mut self, consume: Consumer<'_>, produce: impl FnOnce(&mut Self, Consumer<'_>)) {
        let (start, back) = (self.label(), self.register());
        produce(self, &mut |code| code.jump(Op::Gosub(back), start));
        self.block(|code, end| {
            code.jump(Op::Jump, end);
            code.mark(start);
            consume(code);
            code.add(Op::Return(back));
        });
    }

    fn constant_rows(&mut self, columns: &[Register], rows: &[Vec<Expr>], consume: Consumer<'_>) {
        let produce = |code: &mut Self, consume: Consumer<'_>| {
            for row in rows {
                row.iter().zip(columns).for_each(|(expr, column)| code.assign(expr, *column));
                consume(code);
            }
        };
        if rows.len() == 1 { produce(self, consume) } else { self.subroutine(consume, produce) }
    }

    fn scan(&mut self, Scan { table, columns, index, range, tests, order }: &Scan, consume: Consumer<'_>) {
        let (cursor, range) = (self.slot(), Box::new(range.map(|expr| self.value(expr))));
        self.add(Op::Open {
            cursor,
            table: table.clone(),
            index: *index,
            range,
            tests: tests.clone(),
            order: *order,
        });
        let mut columns = Vec::from_iter(columns.iter().map(|column| self.live.get(column).copied()));
        while columns.pop_if(|column| column.is_none()).is_some() {}
        self.repeat(Op::Next { cursor, columns }, Place::default(), consume);
    }

    fn filter(&mut self, conditions: &[Expr], consume: Consumer<'_>) {
        self.block(|code, skip| {
            conditions.iter().for_each(|condition| code.require(condition, skip));
            consume(code);
        });
    }

    fn live_outputs(&self, node: &Node) -> Vec<Register> {
        node.outputs().into_iter().filter(|register| self.live.contains(register)).collect()
    }

    /// Fills a buffer with a node's rows. `key` adds the code for a row's key.
    pub(super) fn save(
        &mut self,
        node: &Node,
        buffer: Slot,
        key: &mut dyn FnMut(&mut Self) -> Vec<(Register, Direction)>,
    ) {
        self.add(Op::Clear(buffer));
        self.rows(node, &mut |code| {
            let (key, row) = (key(code), code.live_outputs(node));
            code.add(Op::Save { buffer, key, row });
        });
    }

    /// Produces those saved rows of a node that have this key. An empty key gives all, sorted.
    pub(super) fn restore(&mut self, node: &Node, buffer: Slot, key: Vec<Register>, consume: Consumer<'_>) {
        self.add(Op::Seek { buffer, key });
        self.repeat(Op::Restore { buffer, row: self.live_outputs(node) }, Place::default(), consume);
    }

    /// Fills a bag with a node's rows.
    pub(super) fn tally(&mut self, node: &Node, bag: Slot, columns: &[Register]) {
        self.add(Op::Clear(bag));
        self.rows(node, &mut |code| {
            code.block(|code, next| code.jump(Op::Tally { bag, key: columns.to_vec() }, next))
        });
    }

    fn join(&mut self, Join { is_outer, keys, conditions }: &Join, inputs: &[Node], consume: Consumer<'_>) {
        let [left, right] = inputs else { panic!("a join must have two inputs") };
        let buffer = self.slot();
        if let Some(keys) = keys {
            let outputs = right.outputs();
            let has_own_keys =
                keys.iter().all(|(_, key)| key.free_registers().iter().all(|it| outputs.contains(it)));
            self.once_if(has_own_keys && right.free_registers().is_empty(), |code| {
                code.save(right, buffer, &mut |code| {
                    keys.iter().map(|(_, key)| (code.value(key), Direction::default())).collect()
                });
            });
        }
        let matches = |code: &mut Self, consume: Consumer<'_>| match keys {
            Some(keys) => {
                let key = code.values(keys.iter().map(|(key, _)| key));
                code.restore(right, buffer, key, &mut |code| code.filter(conditions, consume));
            }
            None => code.rows(right, &mut |code| code.filter(conditions, consume)),
        };
        if !is_outer {
            return self.rows(left, &mut |code| matches(code, consume));
        }
        let has_match = self.register();
        self.subroutine(consume, |code, consume| {
            code.rows(left, &mut |code| {
                code.set(has_match, Value::Boolean(false));
                matches(code, &mut |code| {
                    code.set(has_match, Value::Boolean(true));
                    consume(code);
                });
                code.block(|code, end| {
                    code.jump(Op::JumpIf(has_match, Value::Boolean(true)), end);
                    code.live_outputs(right).into_iter().for_each(|register| code.set(register, Value::Null));
                    consume(code);
                });
            });
        });
    }

    fn aggregate(
        &mut self,
        input: &Node,
        keys: &[(Register, Expr)],
        aggregates: &[Aggregate],
        consume: Consumer<'_>,
    ) {
        let groups = self.slot();
        let bags = Vec::from_iter(aggregates.iter().map(|it| it.is_distinct.then(|| self.slot())));
        bags.iter().flatten().chain([&groups]).for_each(|slot| self.add(Op::Clear(*slot)));
        if keys.is_empty() {
            // Without keys there is one group, even if there is no row. A row of `NULL` makes it, and counts for nothing.
            let null = self.register();
            self.add(Op::Accumulate {
                groups,
                key: Vec::new(),
                arguments: aggregates.iter().map(|it| (it.function, null)).collect(),
            });
        }
        self.rows(input, &mut |code| {
            let key = code.values(keys.iter().map(|(_, key)| key));
            let arguments = aggregates.iter().zip(&bags).map(|(aggregate, bag)| {
                let value = code.value(&aggregate.argument);
                (aggregate.function, bag.map_or(value, |bag| code.null_if_repeated(bag, &key, value)))
            });
            let arguments = arguments.collect();
            code.add(Op::Accumulate { groups, key, arguments });
        });
        let key = keys.iter().map(|(register, _)| *register).collect();
        let results = aggregates.iter().map(|it| (it.function, it.result)).collect();
        self.repeat(
            Op::NextGroup { groups, key, results },
            aggregates.first().map(|it| it.place).unwrap_or_default(),
            consume,
        );
    }

    fn null_if_repeated(&mut self, bag: Slot, group: &[Register], value: Register) -> Register {
        let result = self.register();
        self.set(result, Value::Null);
        self.block(|code, end| {
            code.jump(Op::Tally { bag, key: [group, &[value]].concat() }, end);
            code.copy(value, result);
        });
        result
    }

    fn distinct(&mut self, input: &Node, columns: &[Register], consume: Consumer<'_>) {
        let bag = self.slot();
        self.add(Op::Clear(bag));
        self.rows(input, &mut |code| {
            code.block(|code, skip| {
                code.jump(Op::Tally { bag, key: columns.to_vec() }, skip);
                consume(code);
            });
        });
    }

    fn limit(&mut self, input: &Node, counts: [&Expr; 2], place: Place, consume: Consumer<'_>) {
        let [limit, offset] = counts.map(|count| {
            let counter = self.register();
            self.assign(count, counter);
            self.add_at(Op::CheckCount(counter), place);
            counter
        });
        self.block(|code, end| {
            code.jump(Op::JumpIf(limit, Value::Integer(0)), end);
            code.rows(input, &mut |code| {
                code.block(|code, skip| {
                    code.jump(Op::CountDown(offset), skip);
                    consume(code);
                    code.jump(Op::CountDown(limit), skip);
                });
                // Stop now: a read of one more row could fail, or conflict with another transaction.
                code.jump(Op::JumpIf(limit, Value::Integer(0)), end);
            });
        });
    }

    fn set_operation(
        &mut self,
        operator: SetOperator,
        inputs: &[Node],
        columns: &[Register],
        consume: Consumer<'_>,
    ) {
        if operator == SetOperator::Union {
            return self.subroutine(consume, |code, consume| {
                inputs.iter().for_each(|input| code.rows(input, consume))
            });
        }
        let bag = self.slot();
        self.tally(&inputs[1], bag, columns);
        self.rows(&inputs[0], &mut |code| {
            code.block(|code, skip| {
                let take = Op::Take { bag, key: columns.to_vec() };
                if operator == SetOperator::Except {
                    code.jump(take, skip);
                } else {
                    code.block(|code, is_shared| {
                        code.jump(take, is_shared);
                        code.jump(Op::Jump, skip);
                    });
                }
                consume(code);
            });
        });
    }
}
