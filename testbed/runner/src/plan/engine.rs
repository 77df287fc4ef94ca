//! The engine of a plan, as text: `lsm`, or `lsm page=512 level=2048`.
//!
//! The sizes share the name's field, because other programs construct plans and so their fields are fixed. For the same
//! reason, a shared machine follows them as JSON: `lsm machine={…}`.

use std::fmt;
use std::ops::RangeInclusive;

use sim::config::Machine;

use super::Plan;

const MACHINE: &str = " machine=";

/// An engine and its sizes in bytes. `None` leaves the engine's default.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct EnginePlan<'a> {
    /// The engine's name.
    pub name: &'a str,
    /// A B-tree's page, or the block of an LSM table.
    pub page: Option<usize>,
    /// The first level below level 0 of an LSM tree.
    pub level: Option<usize>,
    /// The pages or blocks that are kept in memory.
    pub cache: Option<usize>,
    /// Not a size: the entries that a server applies between two flushes of its engine.
    pub flush_every: Option<usize>,
    /// A segment of the server's journal.
    pub journal: Option<usize>,
    /// The machine that all nodes and clients share.
    pub machine: Option<Machine>,
}

impl<'a> EnginePlan<'a> {
    /// The sizes of a page, which is a power of two. `storage::BTreeOptions` sets them.
    pub const PAGES: RangeInclusive<usize> = 512..=32768;
    /// The smallest level and the smallest cache.
    pub const SMALLEST: usize = 256;
    /// The sizes of a journal's segment.
    pub const JOURNALS: RangeInclusive<usize> = 1 << 10..=64 << 20;

    /// Reads the text. `None` if a size is unknown or out of range.
    pub fn parse(text: &'a str) -> Option<Self> {
        let (text, machine) = match text.split_once(MACHINE) {
            Some((text, json)) => (text, Some(serde_json::from_str(json).ok().filter(Machine::is_valid)?)),
            None => (text, None),
        };
        let mut words = text.split(' ');
        let mut plan = Self { name: words.next()?, machine, ..Self::default() };
        for word in words {
            let (key, bytes) = word.split_once('=')?;
            let bytes: usize = bytes.parse().ok()?;
            match key {
                "flush-every" if bytes > 0 => plan.flush_every = Some(bytes),
                _ if bytes < Self::SMALLEST => return None,
                "page" if Self::PAGES.contains(&bytes) && bytes.is_power_of_two() => plan.page = Some(bytes),
                "level" => plan.level = Some(bytes),
                "cache" => plan.cache = Some(bytes),
                "journal" if Self::JOURNALS.contains(&bytes) => plan.journal = Some(bytes),
                _ => return None,
            }
        }
        Some(plan)
    }
}

impl fmt::Display for EnginePlan<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)?;
        let sizes = [
            ("page", self.page),
            ("level", self.level),
            ("cache", self.cache),
            ("flush-every", self.flush_every),
            ("journal", self.journal),
        ];
        sizes
            .iter()
            .try_for_each(|(key, bytes)| bytes.map_or(Ok(()), |bytes| write!(f, " {key}={bytes}")))?;
        let json = |machine| serde_json::to_string(&machine).expect("a machine is plain data");
        self.machine.map_or(Ok(()), |machine| write!(f, "{MACHINE}{}", json(machine)))
    }
}

impl Plan {
    /// The engine's name and sizes, without the machine.
    pub fn engine_alone(&self) -> &str {
        self.engine.split_once(MACHINE).map_or(&self.engine, |(engine, _)| engine)
    }

    /// The machine that all nodes and clients share, if they do.
    pub fn machine(&self) -> Option<Machine> {
        EnginePlan::parse(&self.engine)?.machine
    }
}
