//! A set of elements.
//!
//! Elements are keys: as long as nobody reads the whole set, the operations on each are judged alone.

use std::fmt;
use std::hash::{Hash, Hasher};

use serde_json::Value;

use super::answer::{Answer, Datum, DisplayList, initial_items};
use super::chain::SharedList;
use super::{Expected, Recorded, set_order};
use crate::parts::Part;
use crate::spec::{Decided, DeterministicModel, Keys, Spec};

/// A set, stored as the log of its changes.
#[derive(Clone, Debug, Default)]
pub struct Set {
    changes: SharedList<(Datum, MembershipChange)>,
    len: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MembershipChange {
    Added,
    Removed,
}

/// An operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Op {
    /// Adds an element and answers whether it was missing, or only that it was done.
    Add(Datum),
    /// Removes an element and answers whether it was there, or only that it was done.
    Remove(Datum),
    /// Whether an element is there.
    Contains(Datum),
    /// All elements, in any order.
    Read,
}

impl Set {
    fn contains(&self, element: &Datum) -> bool {
        let latest = self.changes.backwards().find(|(changed, _)| changed == element);
        latest.is_some_and(|(_, change)| *change == MembershipChange::Added)
    }

    /// Adds or removes an element, and returns whether the set changed.
    fn change(&mut self, element: &Datum, change: MembershipChange) -> bool {
        if self.contains(element) == (change == MembershipChange::Added) {
            return false;
        }
        let (before, mixed) = (self.changes.hash(), element.mixed());
        // Sum the elements' hashes, so that their order does not matter.
        let hash = match change {
            MembershipChange::Added => before.wrapping_add(mixed),
            MembershipChange::Removed => before.wrapping_sub(mixed),
        };
        match change {
            MembershipChange::Added => self.len += 1,
            MembershipChange::Removed => self.len -= 1,
        }
        self.changes = self.changes.with((element.clone(), change), hash);
        true
    }

    /// The elements in order.
    pub(super) fn items(&self) -> Vec<&Datum> {
        let changes = self.changes.backwards().map(|change| balance(change, 1)).collect();
        balances(changes).into_iter().filter(|(_, balance)| *balance == 1).map(|(item, _)| item).collect()
    }
}

/// How much more often an element was added than removed.
type NetAdditions<'s> = (&'s Datum, i64);

fn balance((element, change): &(Datum, MembershipChange), sign: i64) -> NetAdditions<'_> {
    (element, if *change == MembershipChange::Added { sign } else { -sign })
}

/// The balance of each element, sorted.
fn balances(mut changes: Vec<NetAdditions<'_>>) -> Vec<NetAdditions<'_>> {
    changes.sort_unstable();
    let of_one = changes.chunk_by(|(a, _), (b, _)| a == b);
    of_one.map(|of_one| (of_one[0].0, of_one.iter().map(|(_, balance)| balance).sum())).collect()
}

impl PartialEq for Set {
    /// Compares the changes since the two sets diverged.
    fn eq(&self, other: &Self) -> bool {
        if self.len != other.len || self.changes.hash() != other.changes.hash() {
            return false;
        }
        let (mut own, mut others) = (&self.changes, &other.changes);
        let mut changes = Vec::new();
        while !own.is_shared_with(others) {
            let (side, sign) = if own.len() >= others.len() { (&mut own, 1) } else { (&mut others, -1) };
            let (change, before) =
                side.last().expect("the longer of two different change logs cannot be empty");
            changes.push(balance(change, sign));
            *side = before;
        }
        balances(changes).into_iter().all(|(_, balance)| balance == 0)
    }
}

impl Hash for Set {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        hasher.write_u64(self.changes.hash());
    }
}

impl DeterministicModel for Set {
    fn invoke(&mut self, op: &Op) -> Answer {
        match op {
            Op::Add(element) => Answer::Flag(self.change(element, MembershipChange::Added)),
            Op::Remove(element) => Answer::Flag(self.change(element, MembershipChange::Removed)),
            Op::Contains(element) => Answer::Flag(self.contains(element)),
            Op::Read => Answer::Items(self.items().into_iter().cloned().collect()),
        }
    }

    fn is_valid_step(&mut self, op: &Op, ret: &Answer) -> bool {
        match (op, ret) {
            (Op::Read, Answer::Items(items)) => items.len() == self.len && self.items().into_iter().eq(items),
            (Op::Read, _) => false,
            _ => self.invoke(op).allows(ret),
        }
    }
}

impl Spec for Set {
    type Op = Op;
    type Ret = Answer;
    type Key = Datum;

    fn step(&self, op: &Op, ret: Option<&Answer>) -> Option<Self> {
        self.step_copy(op, ret)
    }

    fn keys(op: &Op) -> Keys<&Datum> {
        match op {
            Op::Add(element) | Op::Remove(element) | Op::Contains(element) => Keys::One(element),
            Op::Read => Keys::All,
        }
    }

    fn is_read(op: &Op, ret: Option<&Answer>) -> bool {
        matches!(op, Op::Contains(_) | Op::Read) || ret == Some(&Answer::Flag(false))
    }

    fn decided(part: &Part<'_, Self>, initial: &Self) -> Option<Decided> {
        set_order::decided(part, initial, |op, ret| (op, ret))
    }

    /// An operation may scan all changes.
    fn effort(&self, _op: &Op, _ret: Option<&Answer>) -> usize {
        self.changes.len() as usize
    }
}

impl Recorded for Set {
    fn initial(value: &Value) -> Result<Self, Expected> {
        let mut set = Self::default();
        for item in initial_items(value)? {
            set.change(&item, MembershipChange::Added);
        }
        Ok(set)
    }

    fn op(f: &str, _key: &Value, value: &Value) -> Result<Op, Expected> {
        match f {
            // Maelstrom's broadcast workload is a set whose add has this name.
            "add" | "broadcast" => Datum::read(value).map(Op::Add),
            "remove" => Datum::read(value).map(Op::Remove),
            "contains" => Datum::read(value).map(Op::Contains),
            "read" => Ok(Op::Read),
            _ => Err(Expected::operation("add, remove, contains, read", f)),
        }
    }

    fn ret(op: &Op, value: &Value) -> Result<Answer, Expected> {
        match op {
            Op::Add(_) | Op::Remove(_) => Ok(value.as_bool().map_or(Answer::Done, Answer::Flag)),
            Op::Contains(_) => {
                let flag = value.as_bool().map(Answer::Flag);
                flag.ok_or_else(|| Expected::instead("true or false", value))
            }
            // Jepsen's set checkers take nil for the empty set.
            Op::Read if value.is_null() => Ok(Answer::Items(Vec::new())),
            Op::Read => {
                let Answer::Items(mut items) = Answer::items(value)? else {
                    unreachable!("Answer::items returns only Answer::Items")
                };
                items.sort_unstable();
                Ok(Answer::Items(items))
            }
        }
    }
}

impl fmt::Display for Set {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        DisplayList(self.items().iter()).fmt(f)
    }
}

impl fmt::Display for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Add(element) => write!(f, "add({element})"),
            Self::Remove(element) => write!(f, "remove({element})"),
            Self::Contains(element) => write!(f, "contains({element})"),
            Self::Read => f.write_str("read"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn set_equality_ignores_the_order_of_changes() {
        let changed = |set: &Set, changes: &[(i64, MembershipChange)]| {
            let mut set = set.clone();
            for (element, change) in changes {
                set.change(&Datum::Int(*element), *change);
            }
            set
        };
        use MembershipChange::{Added, Removed};
        let base = changed(&Set::default(), &[(1, Added), (2, Added)]);
        let a = changed(&base, &[(3, Added), (1, Removed), (4, Added)]);
        let b = changed(&base, &[(5, Added), (4, Added), (3, Added), (5, Removed), (1, Removed)]);
        assert!(
            a == b && a.changes.hash() == b.changes.hash(),
            "sets {a} and {b} should be equal, with equal hashes"
        );
        assert!(a != base && a != changed(&a, &[(2, Removed)]));
        assert!(a == changed(&Set::default(), &[(4, Added), (3, Added), (2, Added)]));
        assert_eq!(a.to_string(), "[2, 3, 4]");
    }
}
