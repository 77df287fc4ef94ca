//! Transaction workloads: list appends, bank transfers with a constant total, range reads, and pairs that invite write
//! skew.

use checker::isolation::{lists, registers};
use contract::region::Span;
use contract::{Bytes, ClientId, Order, Seed};
use rand::Rng;
use rand_chacha::ChaCha8Rng;
use sim::rng::{Keys, Purpose};

use super::ranges::{self, RangeRead};
use super::retirement::Retirement;
use super::table::{FAMILIES, Family};
use super::{Arrival, Operation, Workload};
use crate::history::records::{Recorded, SharedRecords, TransactionActions};
use crate::history::written::WrittenKey;
use crate::report::{ContestedKeys, Finding};
use crate::spec::RunSpec;
use crate::spec::plan::{TransactionPlan, WorkloadPlan, key_name};

/// The initial balance of every account.
pub(crate) const OPENING: u64 = 100;

/// An open transaction of a key-value store, on which a [`TransactionProgram`] runs.
pub trait Transaction {
    /// The reason why the transaction cannot continue.
    type Error;
    /// Reads a key.
    fn get(&mut self, key: &Bytes) -> impl Future<Output = Result<Option<Bytes>, Self::Error>>;
    /// Buffers a write until the commit.
    fn put(&mut self, key: Bytes, value: Bytes);
    /// Reads all pairs.
    fn scan(&mut self) -> impl Future<Output = Result<Vec<(Bytes, Bytes)>, Self::Error>>;
    /// Reads the first `limit` pairs of a span, in an order. By default it reads all pairs, and drops the others.
    fn scan_range(
        &mut self,
        span: &Span,
        order: Order,
        limit: usize,
    ) -> impl Future<Output = Result<Vec<(Bytes, Bytes)>, Self::Error>> {
        async move {
            let mut pairs = self.scan().await?;
            pairs.retain(|(key, _)| span.contains(key));
            if order == Order::Descending {
                pairs.reverse();
            }
            pairs.truncate(limit);
            Ok(pairs)
        }
    }
}

/// The operations of one transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionProgram(pub(crate) TransactionBody);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TransactionBody {
    /// Reads lists and appends to lists, in order.
    Lists(Vec<TransactionOp>),
    /// Reads registers and writes registers, in order.
    Registers(Vec<TransactionOp>),
    /// Writes registers, and then reads ranges of them, which must show those writes.
    Ranges { writes: Vec<TransactionOp>, reads: Vec<RangeRead> },
    /// Only gets a timestamp.
    Nothing,
    /// Moves an amount between two accounts, if the first has enough.
    Transfer { from: u32, to: u32, amount: u64 },
    /// Reads all accounts: their sum is always the same.
    Total { accounts: u32 },
}

/// One operation on a list or a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TransactionOp {
    Read(u32),
    Write(u32, u64),
}

/// The actions that a program performed, and any violation that it observed.
#[derive(Debug)]
#[non_exhaustive]
pub struct TransactionOutput {
    /// The actions for the isolation checker. Until the program has run, these are its possible writes.
    pub actions: TransactionActions,
    /// A violation to report if the transaction commits.
    pub finding: Option<Finding>,
}

/// Generates one client's transactions. No transaction depends on the outcome of an earlier one.
pub struct TransactionGenerator {
    client: ClientId,
    pub(super) draws: ChaCha8Rng,
    draw_body: fn(&mut Self) -> TransactionBody,
    /// The number of programs so far.
    drawn: u64,
    pub(super) keys: u32,
    actions: (u32, u32),
    reads: f64,
    made: u64,
}

/// The first six of [`kinds`].
pub const KINDS: [(&str, Option<Recorded>); 6] = [
    ("list-append", Some(Recorded::Lists)),
    ("rw-register", Some(Recorded::Registers)),
    ("write-skew", Some(Recorded::Lists)),
    ("long-fork", Some(Recorded::Lists)),
    ("bank", None),
    ("timestamps", None),
];

/// The transaction workloads, each with the kind of history that it records.
pub fn kinds() -> impl Iterator<Item = (&'static str, Option<Recorded>)> {
    FAMILIES.iter().filter_map(|(name, family)| match family {
        Family::Transactions { recorded, .. } => Some((*name, *recorded)),
        _ => None,
    })
}

/// The workload's entry among [`kinds`], if its clients run transactions.
pub fn kind(name: &str) -> Option<(&'static str, Option<Recorded>)> {
    kinds().find(|(kind, _)| *kind == name)
}

impl TransactionGenerator {
    /// Creates the generator of a client under a workload.
    pub fn new(
        seed: Seed,
        client: ClientId,
        workload: &WorkloadPlan,
        transactions: &TransactionPlan,
    ) -> Self {
        let Some(Family::Transactions { draw, .. }) = Family::of(&workload.kind) else {
            panic!("the workload should be a transaction workload")
        };
        Self {
            client,
            draws: Keys::new(seed).stream(Purpose::new("workload"), u64::from(client.0)),
            draw_body: draw,
            drawn: 0,
            keys: transactions.keys,
            actions: workload.actions,
            reads: workload.reads,
            made: 0,
        }
    }

    /// Draws the next program.
    pub fn draw(&mut self) -> TransactionProgram {
        self.drawn += 1;
        TransactionProgram((self.draw_body)(self))
    }

    /// A value that is unique in the run.
    pub(crate) fn value(&mut self) -> u64 {
        self.made += 1;
        u64::from(self.client.0) << 32 | self.made
    }

    fn ops(&mut self) -> Vec<TransactionOp> {
        let (least, most) = self.actions;
        let ops = self.draws.random_range(least..=most);
        let op = |_| {
            let key = self.draws.random_range(0..self.keys);
            if self.draws.random::<f64>() < self.reads {
                TransactionOp::Read(key)
            } else {
                TransactionOp::Write(key, self.value())
            }
        };
        (0..ops).map(op).collect()
    }

    pub(super) fn lists(&mut self) -> TransactionBody {
        TransactionBody::Lists(self.ops())
    }

    pub(super) fn registers(&mut self) -> TransactionBody {
        TransactionBody::Registers(self.ops())
    }

    pub(super) fn nothing(&mut self) -> TransactionBody {
        TransactionBody::Nothing
    }

    /// Turns each read into a scan that begins at its key.
    pub(super) fn ranges(&mut self) -> TransactionBody {
        let (mut writes, mut reads) = (Vec::new(), Vec::new());
        for op in self.ops() {
            match op {
                TransactionOp::Read(first) => reads.push(RangeRead::draw(first, self.keys, &mut self.draws)),
                TransactionOp::Write(..) => writes.push(op),
            }
        }
        TransactionBody::Ranges { writes, reads }
    }

    /// Appends to one list or reads two, to test whether all readers see single writes in the same order.
    pub(super) fn fork(&mut self) -> TransactionBody {
        let (one, other) = (self.draws.random_range(0..self.keys), self.draws.random_range(0..self.keys));
        let reads = self.draws.random::<f64>() < self.reads;
        TransactionBody::Lists(if reads {
            vec![TransactionOp::Read(one), TransactionOp::Read(other)]
        } else {
            vec![TransactionOp::Write(one, self.value())]
        })
    }

    /// Reads two lists, and appends to one of them.
    pub(super) fn skew(&mut self) -> TransactionBody {
        let pair = self.draws.random_range(0..self.keys.div_ceil(2)) * 2;
        let (one, other) = (pair, (pair + 1) % self.keys);
        let written = if self.draws.random() { one } else { other };
        TransactionBody::Lists(vec![
            TransactionOp::Read(one),
            TransactionOp::Read(other),
            TransactionOp::Write(written, self.value()),
        ])
    }

    pub(super) fn banking(&mut self) -> TransactionBody {
        let (from, to) = (self.draws.random_range(0..self.keys), self.draws.random_range(0..self.keys));
        let amount = self.draws.random_range(1..=5);
        let reads: f64 = self.draws.random();
        if reads < self.reads || from == to {
            TransactionBody::Total { accounts: self.keys }
        } else {
            TransactionBody::Transfer { from, to, amount }
        }
    }
}

impl TransactionBody {
    /// Replaces the slots that were drawn with their live keys.
    pub(super) fn use_live_keys(&mut self, retirement: &Retirement) {
        let (Self::Lists(ops) | Self::Registers(ops)) = self else { return };
        for op in ops {
            match op {
                TransactionOp::Read(key) => *key = retirement.key(*key, false),
                TransactionOp::Write(key, _) => *key = retirement.key(*key, true),
            }
        }
    }

    fn written_keys(&self) -> impl Iterator<Item = WrittenKey> {
        let ops = match self {
            Self::Lists(ops) | Self::Registers(ops) | Self::Ranges { writes: ops, .. } => &ops[..],
            Self::Nothing | Self::Transfer { .. } | Self::Total { .. } => &[],
        };
        ops.iter().filter_map(move |op| match (op, self) {
            (TransactionOp::Read(_), _) => None,
            (TransactionOp::Write(key, _), Self::Lists(_)) => Some(WrittenKey::List(*key)),
            (TransactionOp::Write(key, _), _) => Some(WrittenKey::Register(*key)),
        })
    }
}

impl Operation for TransactionProgram {
    type Answer = TransactionActions;

    fn name(&self) -> &'static str {
        if self.is_write() { "read-write" } else { "read-only" }
    }

    fn is_write(&self) -> bool {
        matches!(self.0, TransactionBody::Transfer { .. }) || self.0.written_keys().next().is_some()
    }
}

struct TransactionWorkload {
    generator: TransactionGenerator,
    retirement: Option<Retirement>,
}

/// The workload of transactions on keys that a spec gives to a client.
pub(crate) fn workload(
    spec: &RunSpec,
    me: ClientId,
    records: &SharedRecords,
) -> Box<dyn Workload<TransactionProgram>> {
    let store = spec.transactions.as_ref().expect("a run with transaction clients has `[transactions]`");
    Box::new(TransactionWorkload {
        generator: TransactionGenerator::new(spec.seed, me, spec.plan_of(me), store),
        retirement: Retirement::of(spec, me, records),
    })
}

impl Workload<TransactionProgram> for TransactionWorkload {
    fn generate(&mut self, arrival: Arrival) -> Option<TransactionProgram> {
        // Skipped arrivals still consume their draws.
        while self.generator.drawn < arrival.number {
            self.generator.draw();
        }
        let mut program = self.generator.draw();
        if let Some(retirement) = &self.retirement {
            program.0.use_live_keys(retirement);
        }
        Some(program)
    }

    fn written_keys(&self, program: &TransactionProgram) -> Vec<WrittenKey> {
        program.0.written_keys().collect()
    }

    fn read_of(&self, key: &WrittenKey) -> Option<TransactionProgram> {
        let body = match *key {
            WrittenKey::List(key) => TransactionBody::Lists(vec![TransactionOp::Read(key)]),
            WrittenKey::Register(key) => TransactionBody::Registers(vec![TransactionOp::Read(key)]),
            _ => return None,
        };
        (self.generator.reads > 0.0).then_some(TransactionProgram(body))
    }
}

/// The suffix of an account's key. The key sorts just after the list with the same number.
const ACCOUNT: u8 = b'a';

fn account_name(index: u32) -> Bytes {
    [&key_name(index)[..], &[ACCOUNT]].concat().into()
}

pub(super) fn register_name(index: u32) -> Bytes {
    [&key_name(index)[..], b"r"].concat().into()
}

impl ContestedKeys {
    /// The name of one of them in a store, if the transactions ran on its keys.
    pub fn name_of(&self, number: u64) -> Option<Bytes> {
        u32::try_from(number).ok().map(if self.are_lists { key_name } else { register_name })
    }
}

impl TransactionProgram {
    /// The program's possible writes, whatever its outcome.
    pub fn possible_writes(&self) -> TransactionActions {
        match &self.0 {
            TransactionBody::Lists(ops) => TransactionActions::Lists(ops.iter().filter_map(append).collect()),
            TransactionBody::Registers(ops) | TransactionBody::Ranges { writes: ops, .. } => {
                TransactionActions::Registers(ops.iter().filter_map(write).collect())
            }
            TransactionBody::Nothing | TransactionBody::Transfer { .. } | TransactionBody::Total { .. } => {
                TransactionActions::Other
            }
        }
    }

    /// The keys whose values the program checks itself.
    pub fn checked_keys(&self) -> Vec<Bytes> {
        match self.0 {
            TransactionBody::Total { accounts } => (0..accounts).map(account_name).collect(),
            _ => Vec::new(),
        }
    }

    /// The output before the program has run.
    pub fn initial_output(&self) -> TransactionOutput {
        TransactionOutput { actions: self.possible_writes(), finding: None }
    }

    /// The keys that the program may write, in order. With `include_reads`, a program that writes also lists the keys
    /// that it reads.
    pub fn keys_to_lock(&self, include_reads: bool) -> Vec<Bytes> {
        let keys_of = |ops: &[TransactionOp], name: fn(u32) -> Bytes| {
            let writes = ops.iter().any(|op| matches!(op, TransactionOp::Write(..)));
            let wanted = ops.iter().filter_map(|op| match op {
                TransactionOp::Write(key, _) => Some(name(*key)),
                TransactionOp::Read(key) => (include_reads && writes).then(|| name(*key)),
            });
            wanted.collect()
        };
        let mut keys: Vec<Bytes> = match &self.0 {
            TransactionBody::Lists(ops) => keys_of(ops, key_name),
            TransactionBody::Registers(ops) | TransactionBody::Ranges { writes: ops, .. } => {
                keys_of(ops, register_name)
            }
            TransactionBody::Transfer { from, to, .. } => [*from, *to].map(account_name).to_vec(),
            TransactionBody::Total { .. } | TransactionBody::Nothing => Vec::new(),
        };
        // All clients lock keys in sorted order, which prevents deadlocks.
        keys.sort_unstable();
        keys.dedup();
        keys
    }

    /// Runs the program. The caller commits the transaction.
    pub async fn run<T: Transaction>(
        &self,
        transaction: &mut T,
        output: &mut TransactionOutput,
    ) -> Result<(), T::Error> {
        match &self.0 {
            TransactionBody::Lists(ops) => run_lists(ops, transaction, output).await?,
            TransactionBody::Registers(ops) => run_registers(ops, transaction, output).await?,
            TransactionBody::Ranges { writes, reads } => {
                run_registers(writes, transaction, output).await?;
                ranges::run(reads, transaction, output).await?;
            }
            TransactionBody::Nothing => {}
            TransactionBody::Transfer { from, to, amount } => {
                let (from, to) = (account_name(*from), account_name(*to));
                let source_balance = decode_amount(transaction.get(&from).await?);
                let target_balance = decode_amount(transaction.get(&to).await?);
                if let Some(rest) = source_balance.checked_sub(*amount) {
                    transaction.put(from, encode_number(rest));
                    transaction.put(to, encode_number(target_balance + amount));
                }
            }
            TransactionBody::Total { accounts } => {
                let mut pairs = transaction.scan().await?;
                pairs.retain(|(key, _)| key.last() == Some(&ACCOUNT));
                let written: u64 = pairs.iter().map(|(_, value)| decode_amount(Some(value.clone()))).sum();
                let untouched = u64::from(*accounts) - pairs.len() as u64;
                let (total, expected) = (written + untouched * OPENING, u64::from(*accounts) * OPENING);
                if total != expected {
                    let line = |(key, value): &(Bytes, Bytes)| format!("{key} holds {value}");
                    let evidence = pairs.iter().map(line).collect();
                    let message =
                        format!("a snapshot of all accounts sums up to {total} instead of {expected}");
                    output.finding = Some(Finding::of_run("bank", message, evidence));
                }
            }
        }
        Ok(())
    }
}

fn append(op: &TransactionOp) -> Option<lists::Action> {
    match *op {
        TransactionOp::Write(key, value) => Some(lists::Action::Append { key: key.into(), value }),
        TransactionOp::Read(_) => None,
    }
}

fn write(op: &TransactionOp) -> Option<registers::Action> {
    match *op {
        TransactionOp::Write(key, value) => Some(registers::Action::Write { key: key.into(), value }),
        TransactionOp::Read(_) => None,
    }
}

async fn run_lists<T: Transaction>(
    ops: &[TransactionOp],
    transaction: &mut T,
    output: &mut TransactionOutput,
) -> Result<(), T::Error> {
    let mut actions = Vec::new();
    for op in ops {
        let (TransactionOp::Read(key) | TransactionOp::Write(key, _)) = *op;
        let name = key_name(key);
        let mut values = decode_list(transaction.get(&name).await?);
        if let TransactionOp::Write(_, value) = *op {
            values.push(value);
            transaction.put(name, encode_list(&values));
        }
        let read = lists::Action::Read { key: key.into(), values };
        actions.push(append(op).unwrap_or(read));
    }
    output.actions = TransactionActions::Lists(actions);
    Ok(())
}

async fn run_registers<T: Transaction>(
    ops: &[TransactionOp],
    transaction: &mut T,
    output: &mut TransactionOutput,
) -> Result<(), T::Error> {
    let mut actions = Vec::new();
    for op in ops {
        match *op {
            TransactionOp::Read(key) => {
                let value = transaction.get(&register_name(key)).await?.map(decode_number);
                actions.push(registers::Action::Read { key: key.into(), value });
            }
            TransactionOp::Write(key, value) => {
                transaction.put(register_name(key), encode_number(value));
                actions.extend(write(op));
            }
        }
    }
    output.actions = TransactionActions::Registers(actions);
    Ok(())
}

fn encode_number(number: u64) -> Bytes {
    number.to_string().into_bytes().into()
}

pub(super) fn decode_number(stored: Bytes) -> u64 {
    let decode = |bytes: &Bytes| std::str::from_utf8(bytes).ok()?.parse().ok();
    decode(&stored).expect("the stored value should be a decimal number")
}

fn encode_list(values: &[u64]) -> Bytes {
    postcard::to_extend(values, Vec::with_capacity(size_of_val(values)))
        .expect("encoding a list into a Vec cannot fail")
        .into()
}

fn decode_list(stored: Option<Bytes>) -> Vec<u64> {
    let decode =
        |bytes: Bytes| postcard::from_bytes(&bytes).expect("the stored value should decode as a list");
    stored.map_or_else(Vec::new, decode)
}

fn decode_amount(stored: Option<Bytes>) -> u64 {
    stored.map_or(OPENING, decode_number)
}
