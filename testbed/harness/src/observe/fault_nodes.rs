//! The nodes that a fault strikes.

use std::collections::BTreeSet;

use contract::{Address, NodeId};
use sim::{Fault, Links};

/// The nodes that a fault singles out. A partition strikes those outside its largest group.
pub(super) fn struck_nodes(fault: &Fault) -> BTreeSet<NodeId> {
    match fault {
        Fault::Partition(partition) => {
            let largest = partition.groups.iter().max_by_key(|group| group.len());
            let is_outside = |node: &NodeId| largest.is_none_or(|group| !group.contains(node));
            partition.groups.iter().flatten().copied().filter(is_outside).collect()
        }
        Fault::Cut(cut) => cut.links.iter().flat_map(ends).collect(),
        Fault::Swizzle(swizzle) => swizzle.nodes.iter().copied().collect(),
        Fault::ClientPause(_) => BTreeSet::new(),
        Fault::Corrupt(fault) => ends(&fault.links).collect(),
        Fault::Duplicate(fault) => ends(&fault.links).collect(),
        Fault::Loss(fault) => ends(&fault.links).collect(),
        Fault::Reorder(fault) => ends(&fault.links).collect(),
        Fault::SlowLink(fault) => ends(&fault.links).collect(),
        Fault::Throttle(fault) => ends(&fault.links).collect(),
        Fault::BitRot(fault) => [fault.node].into(),
        Fault::ClockDrift(fault) => [fault.node].into(),
        Fault::ClockJump(fault) => [fault.node].into(),
        Fault::Crash(fault) => [fault.node].into(),
        Fault::DiskStall(fault) => [fault.node].into(),
        Fault::Garbage(fault) => [fault.node].into(),
        Fault::IoError(fault) => [fault.node].into(),
        Fault::Kill(fault) => [fault.node].into(),
        Fault::LatentSector(fault) => [fault.node].into(),
        Fault::LostFile(fault) => [fault.node].into(),
        Fault::LostWrite(fault) => [fault.node].into(),
        Fault::LyingFlush(fault) => [fault.node].into(),
        Fault::MisdirectedWrite(fault) => [fault.node].into(),
        Fault::NoSpace(fault) => [fault.node].into(),
        Fault::Pause(fault) => [fault.node].into(),
        Fault::Redeliver(fault) => [fault.node].into(),
        Fault::Rollback(fault) => [fault.node].into(),
        Fault::ShortRead(fault) => [fault.node].into(),
        Fault::SlowCpu(fault) => [fault.node].into(),
        Fault::SlowDisk(fault) => [fault.node].into(),
        Fault::SlowNode(fault) => [fault.node].into(),
        Fault::SyncError(fault) => [fault.node].into(),
        Fault::Wipe(fault) => [fault.node].into(),
    }
}

/// The nodes that links list. An empty list stands for all machines, and singles out none.
fn ends(links: &Links) -> impl Iterator<Item = NodeId> {
    links.from.iter().chain(&links.to).filter_map(|address| match address {
        Address::Node(node) => Some(*node),
        _ => None,
    })
}
