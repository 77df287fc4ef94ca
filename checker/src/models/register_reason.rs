//! One-sentence reasons why an operation on a register cannot be ordered.
//!
//! As for the key-value store, each reason is proved from the operations' intervals alone. The object only needs to
//! provide [`Spec::register_op`].

use std::fmt;

use contract::OpId;

use super::any_register::JSON_TAG;
use super::latest::LatestReturnTimes;
use crate::explain::{describe, failure, format_time, short};
use crate::parts::{Operation, Part};
use crate::spec::{Content, Reason, RegisterOp, Spec};

/// [`Spec::reason`] for an object that is a register, in state `initial`.
pub(super) fn reason<S: Spec>(part: &Part<'_, S>, initial: Content<'_>, failing: usize) -> Option<Reason> {
    let reader = &part.operations[failing];
    reader.ret?;
    match S::register_op(reader.op, reader.ret)? {
        RegisterOp::Read(seen) | RegisterOp::Swap { old: seen, .. } => {
            let claim = ObservedValue { part, initial, reader, seen };
            let (kind, because, named) = claim.no_source().or_else(|| claim.overwritten())?;
            Some(Reason {
                kind: kind.to_owned(),
                sentence: format!("{}, but {because}", describe(&reader.shown())),
                named,
            })
        }
        RegisterOp::Refused { old } => {
            let claim = ObservedValue { part, initial, reader, seen: old };
            let (because, named) = claim.proof()?;
            let sentence = format!("{}, but {because}", describe(&reader.shown()));
            Some(Reason { kind: "refused".to_owned(), sentence, named })
        }
        RegisterOp::Write(_) | RegisterOp::Append(_) => None,
    }
}

/// The value that an operation saw. The register must have held it at some moment during the operation.
struct ObservedValue<'c, 'h, S: Spec> {
    part: &'c Part<'h, S>,
    initial: Content<'c>,
    reader: &'c Operation<'h, S::Op, S::Ret>,
    seen: Content<'c>,
}

/// A violation's label, its description, and the other operations involved.
type ViolationReason = (&'static str, String, Vec<OpId>);

impl<'c, 'h, S: Spec> ObservedValue<'c, 'h, S> {
    /// No operation invoked before the return can have written the content.
    fn no_source(&self) -> Option<ViolationReason> {
        if self.initial == self.seen || self.sources().any(|source| source.call < self.reader.end) {
            return None;
        }
        match self.sources().min_by_key(|source| source.call) {
            Some(Operation { id, op, client, invoked, .. }) => {
                let because =
                    format!("{} by {client} was invoked only at {}", short(op), format_time(*invoked));
                Some(("from-the-future", because, vec![*id]))
            }
            None => Some(self.failed().unwrap_or_else(|| {
                ("never-written", format!("nothing ever wrote {}", DisplayContent(self.seen)), Vec::new())
            })),
        }
    }

    /// Only a failed operation wrote the content.
    fn failed(&self) -> Option<ViolationReason> {
        let left = |o: &Operation<'h, S::Op, S::Ret>| self.left(o) == Some(self.seen);
        let write = self.part.failed().into_iter().find(left)?;
        let rest = format!("nothing that took effect wrote {}", DisplayContent(self.seen));
        Some(("failed-write", format!("{}, and {rest}", failure(&write.shown())), vec![write.id]))
    }

    /// An operation that shows another content follows all possible writers and precedes the reader.
    fn overwritten(&self) -> Option<ViolationReason> {
        let sources = self.sources().filter(|source| source.call < self.reader.end);
        let last_end = sources.map(|source| source.end).max();
        let before = self.answered_before().filter(|o| last_end.is_none_or(|end| end < o.call));
        let other =
            before.filter(|o| self.shows_another(o)).max_by_key(|o| (self.left(o).is_some(), o.end))?;
        let kind = if self.seen == Content::Nothing { "missing" } else { "stale" };
        let because =
            format!("{} and nothing wrote {} after it", self.shown(other), DisplayContent(self.seen));
        Some((kind, because, vec![other.id]))
    }

    /// Why the register certainly held the content all the time.
    fn proof(&self) -> Option<(String, Vec<OpId>)> {
        let writers = LatestReturnTimes::of(self.writers().filter(|writer| !self.reader.precedes(writer)));
        let holds = |o: &&Operation<'h, S::Op, S::Ret>| writers.precedes(o) && self.shows_it(o);
        let evidence = self.answered_before().filter(holds);
        if let Some(shown) = evidence.max_by_key(|o| (self.left(o).is_some(), o.end)) {
            return Some((format!("{} and nothing wrote after it", self.shown(shown)), vec![shown.id]));
        }
        let is_untouched = self.writers().all(|writer| writer.call > self.reader.end);
        (is_untouched && self.initial == self.seen)
            .then(|| ("nothing had been written since the start".to_owned(), Vec::new()))
    }

    /// "write(3) had returned at 1.000s", or "read by c2 had returned 3 at 1.000s".
    fn shown(&self, o: &Operation<'h, S::Op, S::Ret>) -> String {
        let Operation { op, client, ret, returned, .. } = o;
        match (self.left(o), ret) {
            (None, Some(ret)) => {
                format!("{} by {client} had returned {} at {}", short(op), short(ret), format_time(*returned))
            }
            _ => format!("{} had returned at {}", short(op), format_time(*returned)),
        }
    }

    /// The content that an operation writes if it takes effect.
    fn left(&self, o: &Operation<'h, S::Op, S::Ret>) -> Option<Content<'h>> {
        match S::register_op(o.op, o.ret)? {
            RegisterOp::Write(content) | RegisterOp::Swap { new: content, .. } => Some(content),
            RegisterOp::Read(_) | RegisterOp::Refused { .. } | RegisterOp::Append(_) => None,
        }
    }

    /// The others that may write.
    fn writers(&self) -> impl Iterator<Item = &'c Operation<'h, S::Op, S::Ret>> {
        let others = self.part.operations.iter().filter(|o| o.id != self.reader.id);
        others.filter(|o| self.left(o).is_some())
    }

    /// The other operations that may have written the content.
    fn sources(&self) -> impl Iterator<Item = &'c Operation<'h, S::Op, S::Ret>> {
        self.writers().filter(|o| self.left(o) == Some(self.seen))
    }

    /// The operations answered before the reader was invoked.
    fn answered_before(&self) -> impl Iterator<Item = &'c Operation<'h, S::Op, S::Ret>> {
        let Self { part, reader, .. } = *self;
        part.operations[..part.answered].iter().filter(move |o| o.precedes(reader))
    }

    /// Whether an answered operation shows that the register held something else when it took effect, or
    /// leaves it so.
    fn shows_another(&self, o: &Operation<'h, S::Op, S::Ret>) -> bool {
        match S::register_op(o.op, o.ret) {
            Some(RegisterOp::Read(seen)) => seen != self.seen,
            Some(RegisterOp::Refused { old }) => old == self.seen,
            Some(RegisterOp::Write(left) | RegisterOp::Swap { new: left, .. }) => left != self.seen,
            Some(RegisterOp::Append(_)) | None => false,
        }
    }

    /// Whether an answered operation shows that the register held the content when it took effect, or
    /// leaves it so.
    fn shows_it(&self, o: &Operation<'h, S::Op, S::Ret>) -> bool {
        match S::register_op(o.op, o.ret) {
            Some(RegisterOp::Read(seen)) => seen == self.seen,
            _ => self.left(o) == Some(self.seen),
        }
    }
}

/// Displays a content.
struct DisplayContent<'c>(Content<'c>);

impl fmt::Display for DisplayContent<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Content::Nothing => f.write_str("nothing"),
            Content::Number(number) => write!(f, "{number}"),
            Content::Bytes([JSON_TAG, json @ ..]) => f.write_str(&short(&String::from_utf8_lossy(json))),
            Content::Bytes(bytes) => write!(f, "\"{}\"", short(&bytes.escape_ascii())),
        }
    }
}
