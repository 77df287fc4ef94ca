//! One object of a model per key. Each is judged independently.

use std::fmt;
use std::sync::Arc;

use serde_json::Value;

use super::answer::Datum;
use super::{Expected, Recorded, register_reason};
use crate::parts::Part;
use crate::spec::{Content, Keys, Reason, RegisterOp, Spec};

/// The objects that were used, in key order; all others are as at the start.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Keyed<S> {
    initial: Arc<S>,
    objects: Vec<(Datum, S)>,
}

/// An operation on the object of a key.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Op<O> {
    /// Which object.
    pub key: Datum,
    /// The operation on it.
    pub op: O,
}

impl<S> Keyed<S> {
    /// Objects that all start like this one.
    pub fn all(initial: S) -> Self {
        Self { initial: Arc::new(initial), objects: Vec::new() }
    }

    fn position(&self, key: &Datum) -> Result<usize, usize> {
        self.objects.binary_search_by(|(known, _)| known.cmp(key))
    }

    pub(super) fn object(&self, key: &Datum) -> &S {
        self.position(key).map_or(&*self.initial, |at| &self.objects[at].1)
    }
}

impl<S: Spec> Keyed<S> {
    /// [`Spec::step`] of the object of a key.
    pub(super) fn after(&self, key: &Datum, op: &S::Op, ret: Option<&S::Ret>) -> Option<Self> {
        let object = self.object(key).step(op, ret)?;
        let mut after = self.clone();
        // Store only objects that differ from the initial state, so that equal states compare equal.
        match (self.position(key), object == *self.initial) {
            (Ok(at), true) => drop(after.objects.remove(at)),
            (Err(_), true) => {}
            (Ok(at), false) => after.objects[at].1 = object,
            (Err(at), false) => after.objects.insert(at, (key.clone(), object)),
        }
        Some(after)
    }

    /// [`Spec::effort`] of the object of a key; all are copied.
    pub(super) fn effort_of(&self, key: &Datum, op: &S::Op, ret: Option<&S::Ret>) -> usize {
        self.objects.len() + self.object(key).effort(op, ret)
    }

    /// About how many bytes of memory it takes.
    pub(super) fn bytes(&self) -> usize {
        self.objects.iter().map(|(_, object)| 32 + object.bytes_beyond(&self.initial)).sum::<usize>() + 64
    }
}

impl<S: Recorded> Spec for Keyed<S> {
    type Op = Op<S::Op>;
    type Ret = S::Ret;
    type Key = Datum;

    fn step(&self, op: &Op<S::Op>, ret: Option<&S::Ret>) -> Option<Self> {
        self.after(&op.key, &op.op, ret)
    }

    fn keys(op: &Op<S::Op>) -> Keys<&Datum> {
        Keys::One(&op.key)
    }

    fn is_read(op: &Op<S::Op>, ret: Option<&S::Ret>) -> bool {
        S::is_read(&op.op, ret)
    }

    fn register_op<'a>(op: &'a Op<S::Op>, ret: Option<&'a S::Ret>) -> Option<RegisterOp<'a>> {
        S::register_op(&op.op, ret)
    }

    fn register(&self, key: &Datum) -> Option<Content<'_>> {
        self.object(key).content()
    }

    fn reason(part: &Part<'_, Self>, initial: &Self, failing: usize) -> Option<Reason> {
        let [key] = &part.keys[..] else { return None };
        register_reason::reason(part, initial.register(key)?, failing)
    }

    fn bytes_beyond(&self, _before: &Self) -> usize {
        self.bytes()
    }

    fn effort(&self, op: &Op<S::Op>, ret: Option<&S::Ret>) -> usize {
        self.effort_of(&op.key, &op.op, ret)
    }
}

impl<S: Recorded> Recorded for Keyed<S> {
    fn initial(value: &Value) -> Result<Self, Expected> {
        S::initial(value).map(Self::all)
    }

    fn op(f: &str, key: &Value, value: &Value) -> Result<Op<S::Op>, Expected> {
        Ok(Op { key: read(key)?, op: S::op(f, &Value::Null, value)? })
    }

    fn ret(op: &Op<S::Op>, value: &Value) -> Result<S::Ret, Expected> {
        S::ret(&op.op, value)
    }
}

/// The key of an operation.
pub(super) fn read(key: &Value) -> Result<Datum, Expected> {
    Datum::read(key).map_err(|_| Expected::instead("a key, as in the other operations", key))
}

impl<S: fmt::Display> fmt::Display for Keyed<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (key, object)) in self.objects.iter().enumerate() {
            write!(f, "{}{key}: {object}", if index > 0 { ", " } else { "" })?;
        }
        Ok(())
    }
}

impl<O: fmt::Display> fmt::Display for Op<O> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.key, self.op)
    }
}
