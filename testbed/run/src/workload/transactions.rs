//! Transaction workloads: list appends, bank transfers with a constant total, and pairs that invite write skew.

use checker::isolation::{lists, registers};
use contract::{Bytes, ClientId, Seed};
use rand::Rng;
use rand_chacha::ChaCha8Rng;
use sim::rng::{Keys, Purpose};

use crate::plan::{TransactionPlan, WorkloadPlan, key_name};
use crate::records::{Did, Recorded};
use crate::report::Finding;

/// The initial balance of every account.
const OPENING: u64 = 100;

/// An open transaction of a key-value store, on which a [`Program`] runs.
pub trait Transaction {
    /// The reason why the transaction cannot continue.
    type Error;
    /// Reads a key.
    fn get(&mut self, key: &Bytes) -> impl Future<Output = Result<Option<Bytes>, Self::Error>>;
    /// Buffers a write until the commit.
    fn put(&mut self, key: Bytes, value: Bytes);
    /// Reads all pairs.
    fn scan(&mut self) -> impl Future<Output = Result<Vec<(Bytes, Bytes)>, Self::Error>>;
}

/// The operations of one transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Program(pub(crate) Body);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Body {
    /// Reads lists and appends to lists, in order.
    Lists(Vec<Step>),
    /// Reads registers and writes registers, in order.
    Registers(Vec<Step>),
    /// Only gets a timestamp.
    Nothing,
    /// Moves an amount between two accounts, if the first has enough.
    Transfer { from: u32, to: u32, amount: u64 },
    /// Reads all accounts: their sum is always the same.
    Total { accounts: u32 },
}

/// One step over lists or registers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Read(u32),
    Write(u32, u64),
}

/// What a program did and saw.
#[derive(Debug)]
#[non_exhaustive]
pub struct Ran {
    /// The actions for the isolation checker. Until the program has run, these are its possible writes.
    pub did: Did,
    /// A violation to report if the transaction commits.
    pub wrong: Option<Finding>,
}

/// One client's programs. Each takes draws of its own, so that none depends on how another one ended.
pub struct Programs {
    client: ClientId,
    draws: ChaCha8Rng,
    kind: &'static str,
    keys: u32,
    actions: (u32, u32),
    reads: f64,
    made: u64,
}

/// The transaction workloads, each with the kind of history that it records.
pub const KINDS: [(&str, Option<Recorded>); 6] = [
    ("list-append", Some(Recorded::Lists)),
    ("rw-register", Some(Recorded::Registers)),
    ("write-skew", Some(Recorded::Lists)),
    ("long-fork", Some(Recorded::Lists)),
    ("bank", None),
    ("timestamps", None),
];

/// The workload's entry among [`KINDS`], if its clients run transactions.
pub fn kind(name: &str) -> Option<(&'static str, Option<Recorded>)> {
    KINDS.into_iter().find(|(kind, _)| *kind == name)
}

impl Programs {
    /// The programs of a client under a workload.
    pub fn new(
        seed: Seed,
        client: ClientId,
        workload: &WorkloadPlan,
        transactions: &TransactionPlan,
    ) -> Self {
        let (kind, _) = kind(&workload.kind).expect("a scenario's workloads are checked");
        Self {
            client,
            draws: Keys::new(seed).stream(Purpose::new("workload"), u64::from(client.0)),
            kind,
            keys: transactions.keys,
            actions: workload.actions,
            reads: workload.reads,
            made: 0,
        }
    }

    /// Draws the next program.
    pub fn draw(&mut self) -> Program {
        Program(match self.kind {
            "list-append" => Body::Lists(self.steps()),
            "rw-register" => Body::Registers(self.steps()),
            "long-fork" => self.fork(),
            "timestamps" => Body::Nothing,
            "write-skew" => self.skew(),
            "bank" => self.banking(),
            other => unreachable!("{other} is no kind of transactions"),
        })
    }

    /// A value that nobody else appends.
    fn value(&mut self) -> u64 {
        self.made += 1;
        u64::from(self.client.0) << 32 | self.made
    }

    fn steps(&mut self) -> Vec<Step> {
        let (least, most) = self.actions;
        let steps = self.draws.random_range(least..=most);
        let step = |_| {
            let key = self.draws.random_range(0..self.keys);
            if self.draws.random::<f64>() < self.reads {
                Step::Read(key)
            } else {
                Step::Write(key, self.value())
            }
        };
        (0..steps).map(step).collect()
    }

    /// Appends to one list or reads two, to test whether all readers see single writes in the same order.
    fn fork(&mut self) -> Body {
        let (one, other) = (self.draws.random_range(0..self.keys), self.draws.random_range(0..self.keys));
        let reads = self.draws.random::<f64>() < self.reads;
        Body::Lists(if reads {
            vec![Step::Read(one), Step::Read(other)]
        } else {
            vec![Step::Write(one, self.value())]
        })
    }

    /// Reads two lists, and appends to one of them.
    fn skew(&mut self) -> Body {
        let pair = self.draws.random_range(0..self.keys.div_ceil(2)) * 2;
        let (one, other) = (pair, (pair + 1) % self.keys);
        let written = if self.draws.random() { one } else { other };
        Body::Lists(vec![Step::Read(one), Step::Read(other), Step::Write(written, self.value())])
    }

    fn banking(&mut self) -> Body {
        let (from, to) = (self.draws.random_range(0..self.keys), self.draws.random_range(0..self.keys));
        let amount = self.draws.random_range(1..=5);
        let reads: f64 = self.draws.random();
        if reads < self.reads || from == to {
            Body::Total { accounts: self.keys }
        } else {
            Body::Transfer { from, to, amount }
        }
    }
}

/// The suffix of an account's key. The key sorts just after the list with the same number.
const ACCOUNT: u8 = b'a';

fn account_name(place: u32) -> Bytes {
    [&key_name(place)[..], &[ACCOUNT]].concat().into()
}

fn register_name(place: u32) -> Bytes {
    [&key_name(place)[..], b"r"].concat().into()
}

impl Program {
    /// The program's possible writes, whatever its outcome.
    pub fn may_do(&self) -> Did {
        match &self.0 {
            Body::Lists(steps) => Did::Lists(steps.iter().filter_map(append).collect()),
            Body::Registers(steps) => Did::Registers(steps.iter().filter_map(write).collect()),
            Body::Nothing | Body::Transfer { .. } | Body::Total { .. } => Did::Other,
        }
    }

    /// The result before the program has run.
    pub fn start(&self) -> Ran {
        Ran { did: self.may_do(), wrong: None }
    }

    /// The keys that it may write; with `all`, those that it reads, too.
    pub fn may_write(&self, all: bool) -> Vec<Bytes> {
        let of_steps = |steps: &[Step], name: fn(u32) -> Bytes| {
            let writes = steps.iter().any(|step| matches!(step, Step::Write(..)));
            let wanted = steps.iter().filter_map(|step| match step {
                Step::Write(key, _) => Some(name(*key)),
                Step::Read(key) => (all && writes).then(|| name(*key)),
            });
            wanted.collect()
        };
        let mut keys: Vec<Bytes> = match &self.0 {
            Body::Lists(steps) => of_steps(steps, key_name),
            Body::Registers(steps) => of_steps(steps, register_name),
            Body::Transfer { from, to, .. } => [*from, *to].map(account_name).to_vec(),
            Body::Total { .. } | Body::Nothing => Vec::new(),
        };
        // Whoever locks in one order does not wait in a circle.
        keys.sort_unstable();
        keys.dedup();
        keys
    }

    /// Runs it up to its commit.
    pub async fn run<T: Transaction>(&self, transaction: &mut T, ran: &mut Ran) -> Result<(), T::Error> {
        match &self.0 {
            Body::Lists(steps) => run_lists(steps, transaction, ran).await?,
            Body::Registers(steps) => run_registers(steps, transaction, ran).await?,
            Body::Nothing => {}
            Body::Transfer { from, to, amount } => {
                let (from, to) = (account_name(*from), account_name(*to));
                let rich = decode_amount(transaction.get(&from).await?);
                let poor = decode_amount(transaction.get(&to).await?);
                if let Some(rest) = rich.checked_sub(*amount) {
                    transaction.put(from, encode_number(rest));
                    transaction.put(to, encode_number(poor + amount));
                }
            }
            Body::Total { accounts } => {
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
                    ran.wrong = Some(Finding::of_run("bank", message, evidence));
                }
            }
        }
        Ok(())
    }
}

fn append(step: &Step) -> Option<lists::Action> {
    match *step {
        Step::Write(key, value) => Some(lists::Action::Append { key: key.into(), value }),
        Step::Read(_) => None,
    }
}

fn write(step: &Step) -> Option<registers::Action> {
    match *step {
        Step::Write(key, value) => Some(registers::Action::Write { key: key.into(), value }),
        Step::Read(_) => None,
    }
}

async fn run_lists<T: Transaction>(
    steps: &[Step],
    transaction: &mut T,
    ran: &mut Ran,
) -> Result<(), T::Error> {
    let mut actions = Vec::new();
    for step in steps {
        let (Step::Read(key) | Step::Write(key, _)) = *step;
        let name = key_name(key);
        let mut values = decode_list(transaction.get(&name).await?);
        if let Step::Write(_, value) = *step {
            values.push(value);
            transaction.put(name, encode_list(&values));
        }
        let read = lists::Action::Read { key: key.into(), values };
        actions.push(append(step).unwrap_or(read));
    }
    ran.did = Did::Lists(actions);
    Ok(())
}

async fn run_registers<T: Transaction>(
    steps: &[Step],
    transaction: &mut T,
    ran: &mut Ran,
) -> Result<(), T::Error> {
    let mut actions = Vec::new();
    for step in steps {
        match *step {
            Step::Read(key) => {
                let value = transaction.get(&register_name(key)).await?.map(decode_number);
                actions.push(registers::Action::Read { key: key.into(), value });
            }
            Step::Write(key, value) => {
                transaction.put(register_name(key), encode_number(value));
                actions.extend(write(step));
            }
        }
    }
    ran.did = Did::Registers(actions);
    Ok(())
}

fn encode_number(number: u64) -> Bytes {
    number.to_string().into_bytes().into()
}

fn decode_number(stored: Bytes) -> u64 {
    let decode = |bytes: &Bytes| std::str::from_utf8(bytes).ok()?.parse().ok();
    decode(&stored).expect("a number is what was encoded")
}

fn encode_list(values: &[u64]) -> Bytes {
    postcard::to_stdvec(values).expect("a list encodes into memory").into()
}

fn decode_list(stored: Option<Bytes>) -> Vec<u64> {
    let decode = |bytes: Bytes| postcard::from_bytes(&bytes).expect("a list is what was encoded");
    stored.map_or_else(Vec::new, decode)
}

fn decode_amount(stored: Option<Bytes>) -> u64 {
    stored.map_or(OPENING, decode_number)
}
