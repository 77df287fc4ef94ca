//! The reads-from relation of a register: the write that each read observed, where that is unambiguous.
//!
//! If only one operation can have produced a content, it is the content's *writer*. An append produces the previous
//! content plus its own bytes. Stripping those bytes thus reveals an earlier content, even if nobody observed it.

use std::borrow::Cow;
use std::cell::{RefCell, RefMut};

use crate::collections::interner::ContentInterner;
use crate::collections::sorting;
use crate::parts::Part;
use crate::spec::{Content, RegisterOp, Spec};

/// The number of the content at the start.
pub(crate) const INITIAL: u32 = 0;
const NONE: u32 = u32::MAX;

/// A register operation with interned contents.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum InternedOp {
    Read(u32),
    Write(u32),
    Swap { old: u32, new: u32 },
    Refused(u32),
    Append(u32),
}

/// The operations on one register, with interned contents.
pub(crate) struct RegisterHistory<'a> {
    pub(crate) operations: Vec<InternedOp>,
    values: RefCell<ContentInterner<'a>>,
    usage: Vec<ValueUsage>,
    has_swaps: bool,
    has_appends: bool,
}

/// How operations use a content.
#[derive(Clone, Copy)]
pub(crate) struct ValueUsage {
    /// The last write or swap that produces it.
    maker: u32,
    /// How many operations produce it. The initial state counts as one.
    pub(crate) makers: u32,
    /// Whether it is read or swapped.
    pub(crate) is_observed: bool,
}

const UNUSED: ValueUsage = ValueUsage { maker: NONE, makers: 0, is_observed: false };
const START: ValueUsage = ValueUsage { maker: NONE, makers: 1, is_observed: false };

impl<'a> RegisterHistory<'a> {
    /// A register with an initial content.
    pub(crate) fn new(initial: Content<'a>) -> Self {
        let mut values = ContentInterner::new();
        assert_eq!(
            values.number(initial),
            INITIAL,
            "the register's initial value must be the first value interned"
        );
        let values = RefCell::new(values);
        Self { operations: Vec::new(), values, usage: vec![START], has_swaps: false, has_appends: false }
    }

    /// Converts the operations of a part. `None` unless they all act on one register.
    pub(crate) fn of<S: Spec>(part: &'a Part<'_, S>, initial: &'a S) -> Option<Self> {
        let [key] = &part.keys[..] else { return None };
        let mut register = Self::new(initial.register(key)?);
        for operation in &part.operations {
            register.add(S::register_op(operation.op, operation.ret)?);
        }
        Some(register)
    }

    pub(crate) fn add(&mut self, op: RegisterOp<'a>) {
        let values = self.values.get_mut();
        let numbered = match op {
            RegisterOp::Read(content) => InternedOp::Read(values.number(content)),
            RegisterOp::Write(content) => InternedOp::Write(values.number(content)),
            RegisterOp::Swap { old, new } => {
                self.has_swaps = true;
                InternedOp::Swap { old: values.number(old), new: values.number(new) }
            }
            RegisterOp::Refused { old } => InternedOp::Refused(values.number(old)),
            RegisterOp::Append(bytes) => {
                self.has_appends = true;
                InternedOp::Append(values.number(Content::Bytes(bytes)))
            }
        };
        self.usage.resize(values.len(), UNUSED);
        numbered.record_usage(self.operations.len(), &mut self.usage);
        self.operations.push(numbered);
    }

    /// Whether nothing is appended, so that every content there can be has a number.
    pub(crate) fn is_closed(&self) -> bool {
        !self.has_appends
    }

    /// How many contents have numbers.
    pub(crate) fn contents(&self) -> usize {
        self.usage.len()
    }

    /// Up to `count` writes and swaps that produce a content. Those with the lowest `key` are chosen.
    pub(crate) fn makers(&self, content: u32, count: usize, key: impl Fn(usize) -> u32) -> Vec<u32> {
        let ValueUsage { maker, makers, .. } = self.usage[content as usize];
        if makers <= 1 {
            return if maker == NONE { Vec::new() } else { vec![maker] };
        }
        let is_one = |index: &u32| self.operations[*index as usize].made() == Some(content);
        let mut all: Vec<u32> = (0..self.operations.len() as u32).filter(is_one).collect();
        if all.len() > count {
            sorting::sort_by(&mut all, |index| key(*index as usize));
            all.truncate(count);
        }
        all
    }

    /// The effects of the operations, as recorded.
    pub(crate) fn claims(&self) -> RegisterEffects<'_, 'a> {
        RegisterEffects {
            operations: Cow::Borrowed(&self.operations),
            usage: Cow::Borrowed(&self.usage),
            values: self.values.borrow_mut(),
            has_swaps: self.has_swaps,
            has_appends: self.has_appends,
        }
    }
}

impl InternedOp {
    /// The content that the operation found, if it depends on one.
    pub(crate) fn observed(self) -> Option<u32> {
        match self {
            Self::Read(content) | Self::Swap { old: content, .. } => Some(content),
            Self::Write(_) | Self::Refused(_) | Self::Append(_) => None,
        }
    }

    /// The content that a write or swap produces.
    fn made(self) -> Option<u32> {
        match self {
            Self::Write(content) | Self::Swap { new: content, .. } => Some(content),
            Self::Read(_) | Self::Refused(_) | Self::Append(_) => None,
        }
    }

    fn record_usage(self, at: usize, usage: &mut [ValueUsage]) {
        if let Some(content) = self.observed() {
            usage[content as usize].is_observed = true;
        }
        if let Some(content) = self.made() {
            let usage = &mut usage[content as usize];
            (usage.maker, usage.makers) = (at as u32, usage.makers + 1);
        }
    }
}

/// The claimed effects of operations on a register: as recorded, or relaxed.
pub(crate) struct RegisterEffects<'r, 'a> {
    pub(crate) operations: Cow<'r, [InternedOp]>,
    /// Per content.
    pub(crate) usage: Cow<'r, [ValueUsage]>,
    /// Mutable, because splitting observed contents adds new ones.
    values: RefMut<'r, ContentInterner<'a>>,
    pub(crate) has_swaps: bool,
    pub(crate) has_appends: bool,
}

impl RegisterEffects<'_, '_> {
    /// Recomputes `usage` after the operations changed. Content numbers are below `numbers`.
    pub(crate) fn recount(&mut self, numbers: usize) {
        let mut usage = vec![UNUSED; numbers];
        usage[INITIAL as usize] = START;
        for (at, operation) in self.operations.iter().enumerate() {
            operation.record_usage(at, &mut usage);
        }
        self.usage = Cow::Owned(usage);
    }
}

/// Where a content comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ValueProducer {
    /// The operation that produced it. `None` if no operation can have.
    pub(crate) operation: Option<u32>,
    /// The content that must have been there before, if that matters.
    pub(crate) before: Option<u32>,
}

/// The writer of each content that was observed, directly or through a content derived from it. `None` if any of them
/// is ambiguous.
pub(crate) fn reads_from(claims: &mut RegisterEffects<'_, '_>) -> Option<Vec<Option<ValueProducer>>> {
    if !claims.has_appends {
        let writer = |usage: &ValueUsage| match usage {
            ValueUsage { is_observed: false, .. } => Some(None),
            ValueUsage { makers: 0 | 1, maker, .. } => Some(Some(claims.made_by(*maker))),
            _ => None,
        };
        return claims.usage.iter().map(writer).collect();
    }
    let mut makers = ValueProducerFinder::new(claims)?;
    let mut writers: Vec<Option<ValueProducer>> = vec![None; claims.values.len()];
    for at in 0..claims.operations.len() {
        let mut observed = match claims.operations[at] {
            InternedOp::Read(value) | InternedOp::Swap { old: value, .. } => value,
            _ => continue,
        };
        while writers.get(observed as usize).is_none_or(Option::is_none) {
            let writer = makers.writer(observed, claims)?;
            writers.resize(claims.values.len(), None);
            writers[observed as usize] = Some(writer);
            match writer.before {
                Some(before) => observed = before,
                None => break,
            }
        }
    }
    writers.resize(claims.values.len(), None);
    Some(writers)
}

/// Where a content that was observed comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ValueSource {
    /// It was there at the start.
    Start,
    /// One operation produced it, from the content `before` if that matters.
    Operation { operation: u32, before: Option<u32> },
    /// No operation can have produced it.
    Nowhere,
    /// Several operations can have produced it.
    Several,
}

/// Like [`reads_from`], but an ambiguous content does not affect the others.
pub(crate) fn sources(claims: &mut RegisterEffects<'_, '_>) -> Vec<Option<ValueSource>> {
    let mut makers = ValueProducerFinder::new(claims);
    let mut sources: Vec<Option<ValueSource>> = vec![None; claims.values.len()];
    for at in 0..claims.operations.len() {
        let mut observed = match claims.operations[at] {
            InternedOp::Read(value) | InternedOp::Swap { old: value, .. } => value,
            _ => continue,
        };
        while sources.get(observed as usize).is_none_or(Option::is_none) {
            let source = match makers.as_mut().and_then(|makers| makers.writer(observed, claims)) {
                Some(ValueProducer { operation: Some(operation), before }) => {
                    ValueSource::Operation { operation, before }
                }
                Some(_) if observed == INITIAL => ValueSource::Start,
                Some(_) => ValueSource::Nowhere,
                None => ValueSource::Several,
            };
            sources.resize(claims.values.len(), None);
            sources[observed as usize] = Some(source);
            match source {
                ValueSource::Operation { before: Some(before), .. } => observed = before,
                _ => break,
            }
        }
    }
    sources.resize(claims.values.len(), None);
    sources
}

/// Finds the possible writers of contents.
struct ValueProducerFinder {
    /// Per content the append that adds it, and how many there are.
    appends: Vec<(u32, u32)>,
    /// The distinct lengths of the appended values, sorted.
    lengths: Vec<usize>,
    /// Per content, the number of ways to produce it (two means two or more), computed on demand.
    ways: Vec<Option<PossibleProducers>>,
    /// How many bytes of contents were examined.
    examined: u64,
}

/// The limit on bytes examined. Longer contents are left to another algorithm.
const BYTES_MAX: u64 = 1 << 32;

#[derive(Clone, Copy)]
struct PossibleProducers {
    count: u32,
    writer: ValueProducer,
}

impl RegisterEffects<'_, '_> {
    /// The writer for this write or swap, or for the initial state.
    fn made_by(&self, maker: u32) -> ValueProducer {
        let before = match self.operations.get(maker as usize) {
            Some(InternedOp::Swap { old, .. }) => Some(*old),
            _ => None,
        };
        ValueProducer { operation: (maker != NONE).then_some(maker), before }
    }

    /// In how many ways a content can have been written.
    fn direct(&self, value: u32) -> PossibleProducers {
        let ValueUsage { maker, makers, .. } = self.usage.get(value as usize).copied().unwrap_or(UNUSED);
        PossibleProducers { count: makers, writer: self.made_by(maker) }
    }
}

impl ValueProducerFinder {
    /// `None` if an append is empty, because it may leave the content unchanged.
    fn new(claims: &RegisterEffects<'_, '_>) -> Option<Self> {
        let values = claims.values.len();
        let mut makers = Self {
            appends: vec![(NONE, 0); values],
            lengths: Vec::new(),
            ways: vec![None; values],
            examined: 0,
        };
        for (at, operation) in claims.operations.iter().enumerate() {
            let InternedOp::Append(value) = operation else { continue };
            let maker = &mut makers.appends[*value as usize];
            *maker = (at as u32, maker.1 + 1);
            if let Content::Bytes(added) = claims.values.get(*value)
                && let Err(index) = makers.lengths.binary_search(&added.len())
            {
                makers.lengths.insert(index, added.len());
            }
        }
        (makers.lengths.first() != Some(&0)).then_some(makers)
    }

    /// `None` if there are several possibilities, or if that takes too long to find out.
    fn writer(&mut self, value: u32, claims: &mut RegisterEffects<'_, '_>) -> Option<ValueProducer> {
        let ways = self.ways(value, claims)?;
        (ways.count <= 1).then_some(ways.writer)
    }

    /// Explores each decomposition of the content once, from its end to its start.
    fn ways(&mut self, value: u32, claims: &mut RegisterEffects<'_, '_>) -> Option<PossibleProducers> {
        let mut open = vec![value];
        while let Some(&value) = open.last() {
            self.ways.resize(claims.values.len(), None);
            if self.ways[value as usize].is_some() {
                open.pop();
                continue;
            }
            if self.examined > BYTES_MAX {
                return None;
            }
            let candidates = self.candidates(value, claims);
            self.ways.resize(claims.values.len(), None);
            let unknown = candidates.iter().map(|(_, before)| *before);
            let unknown: Vec<u32> = unknown.filter(|before| self.ways[*before as usize].is_none()).collect();
            if !unknown.is_empty() {
                open.extend(unknown);
                continue;
            }
            let mut ways = claims.direct(value);
            for (append, before) in candidates {
                if self.ways[before as usize].is_some_and(|ways| ways.count > 0) {
                    let (operation, count) = self.appends[append as usize];
                    let writer = ValueProducer { operation: Some(operation), before: Some(before) };
                    ways = PossibleProducers { count: ways.count + count, writer };
                }
            }
            self.ways[value as usize] = Some(ways);
            open.pop();
        }
        self.ways[value as usize]
    }

    /// The possible last appends, each with the content before it.
    fn candidates(&mut self, value: u32, claims: &mut RegisterEffects<'_, '_>) -> Vec<(u32, u32)> {
        let Content::Bytes(bytes) = claims.values.get(value) else { return Vec::new() };
        let mut candidates = Vec::new();
        for length in self.lengths.iter().take_while(|length| **length <= bytes.len()) {
            let (rest, added) = bytes.split_at(bytes.len() - length);
            self.examined += added.len() as u64;
            let Some(append) = claims.values.find(Content::Bytes(added)) else { continue };
            if self.appends.get(append as usize).is_none_or(|(_, count)| *count == 0) {
                continue;
            }
            self.examined += rest.len() as u64;
            candidates.push((append, claims.values.number(Content::Bytes(rest))));
            if rest.is_empty() {
                candidates.push((append, claims.values.number(Content::Nothing)));
            }
        }
        candidates
    }
}
