//! Type erasure for models.
//!
//! The judges are compiled once per type of object, and recorded histories have too many models to justify that. They
//! all share the type [`ErasedState`]. Only the underlying model can interpret its states, operations and answers.

use std::any::Any;
use std::fmt::{self, Display};
use std::hash::{Hash, Hasher};
use std::rc::Rc;

use serde_json::Value;

use super::answer::Datum;
use super::any_of::AnyOf;
use super::bank_snapshots::Snapshots;
use super::keyed::{self, Keyed};
use super::log::Log;
use super::queue::Queue;
use super::reader::RecordParser;
use super::set::Set;
use super::unordered_queue::UnorderedQueue;
use super::{
    Expected, Recorded, bank_sums, log_order, queue_order, register_helpers, register_reason, set_order,
    unordered_order,
};
use crate::parts::Part;
use crate::spec::{Content, Decided, Helpers, Keys, Reason, RegisterOp, Spec, Whole};

/// A state of some model.
#[derive(Clone)]
pub(crate) struct ErasedState(Rc<dyn DynState>);

/// An operation of some model.
pub(crate) struct ErasedOp(Box<OpWithMetadata<dyn DynOp>>);

struct OpWithMetadata<A: ?Sized> {
    keys: Keys<ErasedKey>,
    /// Whether it leaves the state unchanged for any answer.
    is_read: bool,
    asked: A,
}

/// An answer of some model.
pub(crate) struct ErasedRet(Box<RetWithMetadata<dyn DynRet>>);

struct RetWithMetadata<T: ?Sized> {
    /// Whether the operation leaves the state unchanged with this answer.
    is_read: bool,
    recorded: T,
}

/// A key of some model.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum ErasedKey {
    Whole,
    Of(Datum),
}

trait DynState: Any + Display {
    fn step(&self, op: &ErasedOp, ret: Option<&ErasedRet>) -> Option<ErasedState>;
    fn register(&self, key: &ErasedKey) -> Option<Content<'_>>;
    fn bytes_beyond(&self, before: &ErasedState) -> usize;
    fn is_plain(&self) -> bool;
    fn effort(&self, op: &ErasedOp, ret: Option<&ErasedRet>) -> usize;
    fn is(&self, other: &ErasedState) -> bool;
    fn hash(&self, hasher: &mut dyn Hasher);
}

trait DynOp: Any + Display {
    fn ret(&self, value: &Value) -> Result<ErasedRet, Expected>;
    fn register_op<'a>(&'a self, ret: Option<&'a ErasedRet>) -> Option<RegisterOp<'a>>;
    fn is(&self, other: &ErasedOp) -> bool;
    fn hash(&self, hasher: &mut dyn Hasher);
}

trait DynRet: Any + Display {}

impl<R: Any + Display> DynRet for R {}

/// Downcasts a state, operation or answer. A model only ever receives its own.
fn downcast<T: 'static>(any: &dyn Any) -> &T {
    any.downcast_ref().expect("a history must not mix values of different models")
}

/// A model that an [`ErasedState`] can wrap.
pub(crate) trait ErasableModel:
    Recorded<Op: 'static, Ret: 'static, Key: ErasableKey> + 'static
{
}

impl<S: Recorded<Op: 'static, Ret: 'static, Key: ErasableKey> + 'static> ErasableModel for S {}

/// A key that an [`ErasedKey`] can wrap.
pub(crate) trait ErasableKey {
    fn key(&self) -> ErasedKey;
    fn seen(key: &ErasedKey) -> Option<&Self>;
}

impl ErasableKey for Whole {
    fn key(&self) -> ErasedKey {
        ErasedKey::Whole
    }

    fn seen(key: &ErasedKey) -> Option<&Self> {
        (*key == ErasedKey::Whole).then_some(&Self)
    }
}

impl ErasableKey for Datum {
    fn key(&self) -> ErasedKey {
        ErasedKey::Of(self.clone())
    }

    fn seen(key: &ErasedKey) -> Option<&Self> {
        if let ErasedKey::Of(datum) = key { Some(datum) } else { None }
    }
}

impl RecordParser<ErasedState> {
    /// A reader for one object of a model.
    pub(crate) fn of_one<S: ErasableModel>() -> Self {
        Self {
            initial: |value| S::initial(value).map(ErasedState::of),
            op: |f, key, value| S::op(f, key, value).map(ErasedOp::of::<S>),
            ret: |op, value| op.0.asked.ret(value),
        }
    }

    /// A reader for one object per key.
    pub(crate) fn of_many<S: ErasableModel>() -> Self {
        Self {
            initial: |value| S::initial(value).map(|initial| ErasedState::by_key(ErasedState::of(initial))),
            op: |f, key, value| {
                let key = keyed::read(key)?;
                Ok(ErasedOp::of_key(key, ErasedOp::of::<S>(S::op(f, &Value::Null, value)?)))
            },
            ret: |op, value| op.0.asked.ret(value),
        }
    }
}

impl ErasedState {
    pub(super) fn of<S: ErasableModel>(state: S) -> Self {
        Self(Rc::new(state))
    }

    /// Objects that all start like this one.
    pub(super) fn by_key(initial: Self) -> Self {
        Self(Rc::new(Keyed::all(initial)))
    }

    /// The concrete state of the object under these keys, if it is a single object.
    pub(super) fn alone(&self, keys: &[ErasedKey]) -> Option<&dyn Any> {
        let state: &dyn Any = &*self.0;
        match (state.downcast_ref::<Keyed<Self>>(), keys) {
            (None, _) => Some(state),
            (Some(objects), [ErasedKey::Of(key)]) => Some(&*objects.object(key).0),
            _ => None,
        }
    }
}

impl<S: ErasableModel> DynState for S {
    fn step(&self, op: &ErasedOp, ret: Option<&ErasedRet>) -> Option<ErasedState> {
        let TypedOp::<S>(op) = downcast(&op.0.asked);
        Spec::step(self, op, answer::<S>(ret)).map(ErasedState::of)
    }

    fn register(&self, key: &ErasedKey) -> Option<Content<'_>> {
        Spec::register(self, ErasableKey::seen(key)?)
    }

    fn bytes_beyond(&self, before: &ErasedState) -> usize {
        Spec::bytes_beyond(self, downcast(&*before.0))
    }

    fn is_plain(&self) -> bool {
        Spec::is_plain(self)
    }

    fn effort(&self, op: &ErasedOp, ret: Option<&ErasedRet>) -> usize {
        let TypedOp::<S>(op) = downcast(&op.0.asked);
        Spec::effort(self, op, answer::<S>(ret))
    }

    fn is(&self, other: &ErasedState) -> bool {
        self == downcast::<S>(&*other.0)
    }

    fn hash(&self, mut hasher: &mut dyn Hasher) {
        Hash::hash(self, &mut hasher);
    }
}

impl DynState for Keyed<ErasedState> {
    fn step(&self, op: &ErasedOp, ret: Option<&ErasedRet>) -> Option<ErasedState> {
        let keyed::Op { key, op } = downcast::<keyed::Op<ErasedOp>>(&op.0.asked);
        self.after(key, op, ret).map(|after| ErasedState(Rc::new(after)))
    }

    fn register(&self, key: &ErasedKey) -> Option<Content<'_>> {
        Spec::register(self.object(ErasableKey::seen(key)?), &ErasedKey::Whole)
    }

    fn bytes_beyond(&self, _before: &ErasedState) -> usize {
        self.bytes()
    }

    fn is_plain(&self) -> bool {
        false
    }

    fn effort(&self, op: &ErasedOp, ret: Option<&ErasedRet>) -> usize {
        let keyed::Op { key, op } = downcast::<keyed::Op<ErasedOp>>(&op.0.asked);
        self.effort_of(key, op, ret)
    }

    fn is(&self, other: &ErasedState) -> bool {
        self == downcast::<Self>(&*other.0)
    }

    fn hash(&self, mut hasher: &mut dyn Hasher) {
        Hash::hash(self, &mut hasher);
    }
}

/// An operation that knows its model.
struct TypedOp<S: Spec>(S::Op);

impl ErasedOp {
    pub(super) fn of<S: ErasableModel>(op: S::Op) -> Self {
        let keys = match S::keys(&op) {
            Keys::One(key) => Keys::One(key.key()),
            Keys::Range { from, to } => Keys::Range { from: from.key(), to: to.key() },
            Keys::All => Keys::All,
        };
        Self(Box::new(OpWithMetadata { keys, is_read: S::is_read(&op, None), asked: TypedOp::<S>(op) }))
    }

    /// An operation on the object of a key.
    pub(super) fn of_key(key: Datum, op: Self) -> Self {
        let (keys, is_read) = (Keys::One(key.key()), op.0.is_read);
        Self(Box::new(OpWithMetadata { keys, is_read, asked: keyed::Op { key, op } }))
    }
}

impl ErasedOp {
    /// The concrete operation, without its key.
    pub(super) fn asked<S: ErasableModel>(&self) -> &S::Op {
        let asked: &dyn Any = &self.0.asked;
        match asked.downcast_ref::<keyed::Op<Self>>() {
            Some(of_key) => of_key.op.asked::<S>(),
            None => &downcast::<TypedOp<S>>(asked).0,
        }
    }
}

impl ErasedRet {
    pub(super) fn of<S: ErasableModel>(op: &S::Op, ret: S::Ret) -> Self {
        Self(Box::new(RetWithMetadata { is_read: S::is_read(op, Some(&ret)), recorded: ret }))
    }
}

pub(super) fn answer<S: ErasableModel>(ret: Option<&ErasedRet>) -> Option<&S::Ret> {
    ret.map(|ret| downcast(&ret.0.recorded))
}

impl<S: ErasableModel> DynOp for TypedOp<S> {
    fn ret(&self, value: &Value) -> Result<ErasedRet, Expected> {
        S::ret(&self.0, value).map(|ret| ErasedRet::of::<S>(&self.0, ret))
    }

    fn register_op<'a>(&'a self, ret: Option<&'a ErasedRet>) -> Option<RegisterOp<'a>> {
        S::register_op(&self.0, answer::<S>(ret))
    }

    fn is(&self, other: &ErasedOp) -> bool {
        self.0 == downcast::<Self>(&other.0.asked).0
    }

    fn hash(&self, mut hasher: &mut dyn Hasher) {
        self.0.hash(&mut hasher);
    }
}

impl<S: Spec> Display for TypedOp<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl DynOp for keyed::Op<ErasedOp> {
    fn ret(&self, value: &Value) -> Result<ErasedRet, Expected> {
        self.op.0.asked.ret(value)
    }

    fn register_op<'a>(&'a self, ret: Option<&'a ErasedRet>) -> Option<RegisterOp<'a>> {
        self.op.0.asked.register_op(ret)
    }

    fn is(&self, other: &ErasedOp) -> bool {
        self == downcast::<Self>(&other.0.asked)
    }

    fn hash(&self, mut hasher: &mut dyn Hasher) {
        Hash::hash(self, &mut hasher);
    }
}

impl Spec for ErasedState {
    type Op = ErasedOp;
    type Ret = ErasedRet;
    type Key = ErasedKey;

    fn step(&self, op: &ErasedOp, ret: Option<&ErasedRet>) -> Option<Self> {
        #[cfg(test)]
        super::budgets::count();
        self.0.step(op, ret)
    }

    fn keys(op: &ErasedOp) -> Keys<&ErasedKey> {
        match &op.0.keys {
            Keys::One(key) => Keys::One(key),
            Keys::Range { from, to } => Keys::Range { from, to },
            Keys::All => Keys::All,
        }
    }

    fn is_read(op: &ErasedOp, ret: Option<&ErasedRet>) -> bool {
        ret.map_or(op.0.is_read, |ret| ret.0.is_read)
    }

    fn bytes_beyond(&self, before: &Self) -> usize {
        self.0.bytes_beyond(before)
    }

    fn is_plain(&self) -> bool {
        self.0.is_plain()
    }

    fn effort(&self, op: &ErasedOp, ret: Option<&ErasedRet>) -> usize {
        self.0.effort(op, ret)
    }

    fn decided(part: &Part<'_, Self>, initial: &Self) -> Option<Decided> {
        let state = initial.alone(&part.keys)?;
        if let Some(queue) = state.downcast_ref::<Queue>() {
            return queue_order::decided(part, queue, |op, ret| (op.asked::<Queue>(), answer::<Queue>(ret)));
        }
        if let Some(queues) = state.downcast_ref::<AnyOf<UnorderedQueue>>() {
            return unordered_order::decided(part, queues.only()?);
        }
        if let Some(set) = state.downcast_ref::<Set>() {
            return set_order::decided(part, set, |op, ret| (op.asked::<Set>(), answer::<Set>(ret)));
        }
        if let Some(log) = state.downcast_ref::<Log>() {
            return log_order::decided(part, log, |op, ret| (op.asked::<Log>(), answer::<Log>(ret)));
        }
        let snapshots = state.downcast_ref::<Snapshots>().map(|Snapshots(bank)| bank);
        bank_sums::decided(part, snapshots.or_else(|| state.downcast_ref())?, |ret| downcast(&ret.0.recorded))
    }

    fn register_op<'a>(op: &'a ErasedOp, ret: Option<&'a ErasedRet>) -> Option<RegisterOp<'a>> {
        #[cfg(test)]
        super::budgets::count();
        op.0.asked.register_op(ret)
    }

    fn register(&self, key: &ErasedKey) -> Option<Content<'_>> {
        self.0.register(key)
    }

    fn reason(part: &Part<'_, Self>, initial: &Self, failing: usize) -> Option<Reason> {
        if let Some(log) = initial.alone(&part.keys)?.downcast_ref::<Log>() {
            return log_order::reason(part, log, failing, |op, ret| (op.asked::<Log>(), answer::<Log>(ret)));
        }
        let [key] = &part.keys[..] else { return None };
        register_reason::reason(part, initial.register(key)?, failing)
    }

    fn helpers(part: &Part<'_, Self>, target: usize) -> Helpers {
        match part.keys[..] {
            [ErasedKey::Whole] => register_helpers::helpers(part, target),
            _ => Helpers::all(part),
        }
    }
}

impl PartialEq for ErasedState {
    fn eq(&self, other: &Self) -> bool {
        self.0.is(other)
    }
}

impl Eq for ErasedState {}

impl Hash for ErasedState {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.0.hash(hasher);
    }
}

impl Display for ErasedState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl PartialEq for ErasedOp {
    fn eq(&self, other: &Self) -> bool {
        self.0.asked.is(other)
    }
}

impl Hash for ErasedOp {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.0.asked.hash(hasher);
    }
}

impl Display for ErasedOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.asked.fmt(f)
    }
}

impl Display for ErasedRet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.recorded.fmt(f)
    }
}

impl Display for ErasedKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Whole => Whole.fmt(f),
            Self::Of(datum) => datum.fmt(f),
        }
    }
}
