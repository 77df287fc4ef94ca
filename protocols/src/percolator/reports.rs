//! Region heartbeats and region balancing, as in PD (TinyKV, project 3C).
//!
//! PD learns its map from heartbeats. Here the map is authoritative and a report only supplies sizes, so regions that
//! do not match the map are ignored. A size belongs to a *span*, and a region that moves whole keeps it. Spans are
//! split but never merged, so none reappears with different content.
//!
//! Differences from TinyKV's cases:
//!
//! - Pending peers (two cases) are each group's own concern.
//! - Leaders are reported separately ([`leaders`](super::leaders)), since a group has one leader for all its regions.
//! - There is one measure of size, instead of bytes and keys (one case less).
//! - Regions are not merged (half a case).
//! - Nothing is concurrent, since heartbeats are commands in a log.
//! - A region's version and group change together, so the group replaces `conf_ver`.
//! - The scheduler does not know when a group is down. A group counts as long as it holds regions.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use contract::{Bugs, GroupId};
use serde::{Deserialize, Serialize};

use super::op::{Held, Region, Span, Stale};
use super::{SCHEDULER, bugs};

/// The latest reports.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RegionReports {
    /// The groups that have reported. An empty group is known only from this set.
    groups: BTreeSet<GroupId>,
    /// How many pairs a region had.
    sizes: BTreeMap<Span, u64>,
}

/// How regions are weighed.
enum RegionWeighting<'a> {
    /// By pair count, when every region has been reported.
    Pairs(&'a BTreeMap<Span, u64>),
    /// Equally, when no region has been reported.
    Regions,
}

impl RegionWeighting<'_> {
    fn of(&self, region: &Region) -> u64 {
        match self {
            Self::Pairs(sizes) => sizes[&region.span],
            Self::Regions => 1,
        }
    }
}

/// Whether a group takes part in a move that is in flight.
fn is_moving(group: GroupId, regions: &[Region]) -> bool {
    regions.iter().any(|region| region.moving_from.is_some_and(|from| from == group || region.group == group))
}

impl RegionReports {
    /// Records the reported regions that match the map, and returns the others.
    pub(super) fn on_report(
        &mut self,
        group: GroupId,
        held: Vec<Held>,
        regions: &[Region],
        bugs: Bugs,
    ) -> Vec<Stale> {
        if group != SCHEDULER {
            self.groups.insert(group);
        }
        self.sizes.retain(|span, _| regions.iter().any(|region| region.span == *span));
        let mut stale = Vec::new();
        for reported in held {
            let known = regions.iter().find(|region| region.span.contains(&reported.span.start));
            let known = known.expect("the region map must cover every key");
            // Use a reported size only if the region's span, version and group still match the region map. Otherwise
            // the report predates a split or a move.
            let fits =
                known.span == reported.span && known.version == reported.version && known.group == group;
            let fits = bugs::report_fits(bugs, fits, &self.sizes, &reported.span);
            if fits || bugs::believes_stale_report(bugs) {
                self.sizes.insert(known.span.clone(), reported.pairs);
            } else {
                stale.push(Stale { reported, known: known.clone() });
            }
        }
        stale
    }

    /// Returns `None` while only some regions are reported, because pair counts and region counts cannot be added.
    fn measure(&self, regions: &[Region]) -> Option<RegionWeighting<'_>> {
        let reported = regions.iter().filter(|region| self.sizes.contains_key(&region.span)).count();
        match reported {
            0 => Some(RegionWeighting::Regions),
            all if all == regions.len() => Some(RegionWeighting::Pairs(&self.sizes)),
            _ => None,
        }
    }

    /// The load of each group that has reported or is in the map.
    fn loads<'a>(
        &self,
        regions: &'a [Region],
        weight: impl Fn(&'a Region) -> u64,
        bugs: Bugs,
    ) -> BTreeMap<GroupId, u64> {
        let mut loads: BTreeMap<GroupId, u64> = self.groups.iter().map(|group| (*group, 0)).collect();
        for region in regions {
            let load = loads.entry(region.group).or_default();
            let weight = weight(region);
            *load = bugs::group_load(bugs, *load + weight, *load, weight);
        }
        loads
    }

    /// The largest region that is not moving, if it has more than `above` pairs, and the emptiest other group.
    pub(super) fn largest(&self, regions: &[Region], above: u64, bugs: Bugs) -> Option<(Region, GroupId)> {
        let size = |region: &Region| self.sizes.get(&region.span).copied().unwrap_or_default();
        let settled = regions.iter().filter(|region| region.moving_from.is_none());
        let largest = settled.max_by_key(|region| (size(region), Reverse(region.group)))?;
        let loads = self.loads(regions, size, bugs);
        let others = loads.iter().filter(|(group, _)| **group != largest.group);
        let (least, _) = others.min_by_key(|(group, load)| (**load, **group))?;
        (size(largest) > above).then(|| (largest.clone(), *least))
    }

    /// Picks a region to move from the fullest group to the emptiest, if their gap exceeds the tolerance. It picks the
    /// region that narrows the gap most. Ties go to the lowest group id and the first region. Returns `None` if no move
    /// narrows the gap, or while either group takes part in a move.
    pub(super) fn balance(&self, regions: &[Region], tolerance: u64, bugs: Bugs) -> Option<(usize, GroupId)> {
        let measure = self.measure(regions)?;
        let loads = self.loads(regions, |region| measure.of(region), bugs);
        let (most, from) = loads.iter().map(|(group, load)| (*load, Reverse(*group))).max()?;
        let (least, to) = loads.iter().map(|(group, load)| (*load, *group)).min()?;
        let from = from.0;
        let gap = most - least;
        let is_busy = is_moving(from, regions) || is_moving(to, regions);
        if gap <= tolerance || (is_busy && !bugs::ignores_moves(bugs)) {
            return None;
        }
        let moves = regions.iter().enumerate().filter_map(|(index, region)| {
            let new_gap = gap.abs_diff(2 * measure.of(region));
            // Consider only moves that reduce the load difference between the two groups. The next balancing pass would
            // undo any other move.
            let helps = new_gap < gap || bugs::overshoots(bugs);
            (region.group == from && helps).then_some((new_gap, index))
        });
        moves.min().map(|(_, index)| (index, to))
    }
}
