//! Faults in words. Their `Display` is the trace's text, which is exact and must not change.

use std::time::Duration;

use contract::{Address, NodeId};
use sim::{Blocking, Fault, Links};
use timeline::{NodeNames, Sentence, sentence};

/// A fault as a phrase. Its exact form is its `Display`. People read it with rounded numbers.
pub fn fault_sentence(fault: &Fault) -> Sentence {
    Sentence::restated(fault, plain(fault))
}

/// Describes a fault for a person, with the numbers of its nodes.
pub(crate) fn describe_fault(fault: &Fault) -> String {
    plain(fault).for_people(&NodeNames::default())
}

fn plain(fault: &Fault) -> Sentence {
    let messages = |ppm, on, fate: &str| {
        let share = percent(ppm);
        sentence!("{share} of messages on {on} are {fate}", on = links(on))
    };
    let of = |node: NodeId, rest: String| sentence!("{node}'s {rest}", node);
    let times = |permille: u32| format!("{} times", rounded(f64::from(permille) / 1e3));
    match fault {
        Fault::Partition(it) => {
            let groups = it.groups.iter().map(|group| Sentence::join(group, " "));
            sentence!("partition {groups}", groups = Sentence::join(groups, " | "))
        }
        Fault::Loss(it) => messages(it.ppm, &it.links, "lost"),
        Fault::Duplicate(it) => messages(it.ppm, &it.links, "duplicated"),
        Fault::Corrupt(it) => messages(it.ppm, &it.links, "corrupted"),
        Fault::Reorder(it) => messages(it.ppm, &it.links, &format!("delayed by up to {}", span(it.by))),
        Fault::Cut(it) => {
            let fate = if it.blocking == Blocking::Hold { "held back" } else { "cut off" };
            sentence!("messages on {on} are {fate}", on = Sentence::join(it.links.iter().map(links), " and "))
        }
        Fault::SlowLink(it) => {
            let delay = match it.permille {
                1000 => format!("{} longer", span(it.extra)),
                _ => format!("{} as long, plus {}", times(it.permille), span(it.extra)),
            };
            sentence!("messages on {on} take {delay}", on = links(&it.links))
        }
        Fault::SlowNode(it) => of(it.node, format!("messages take {} as long", times(it.permille))),
        Fault::SlowDisk(it) => of(it.node, format!("disk takes {} as long", times(it.permille))),
        Fault::SlowCpu(it) => {
            let delay = format!("{} as long, plus {}", times(it.permille), span(it.per_message));
            sentence!("{node} computes {delay} for each message", node = it.node)
        }
        Fault::Throttle(it) => {
            let rate = rounded(it.bandwidth.bytes_per_second as f64 / 1e3);
            sentence!("the bandwidth of {on} falls to {rate} kB/s", on = links(&it.links))
        }
        Fault::Swizzle(it) => {
            let nodes = Sentence::join(&it.nodes, ", ");
            let over = span(it.over);
            sentence!("the links of {nodes} are cut and restored in turn within {over}", nodes)
        }
        Fault::Crash(it) => sentence!("crash {node}", node = it.node),
        Fault::Kill(it) => sentence!("kill {node}", node = it.node),
        Fault::Pause(it) => {
            let clock = if it.clock_stops { ", and its clock" } else { "" };
            sentence!("pause {node}{clock}", node = it.node)
        }
        Fault::ClientPause(it) => it.to_string().into(),
        Fault::ClockJump(it) => {
            let way = if it.by_ns < 0 { "back" } else { "ahead" };
            of(it.node, format!("clock jumps {way} {}", span(Duration::from_nanos(it.by_ns.unsigned_abs()))))
        }
        Fault::ClockDrift(it) => {
            let way = if it.ppm < 0 { "slow" } else { "fast" };
            of(it.node, format!("clock runs {} {way}", percent(it.ppm.unsigned_abs())))
        }
        Fault::BitRot(it) => sentence!("bits flip in flushed sectors of {node}'s disk", node = it.node),
        Fault::LatentSector(it) => {
            sentence!("flushed sectors of {node}'s disk become unreadable", node = it.node)
        }
        Fault::Garbage(it) => {
            let share = percent(it.ppm);
            sentence!("a power loss of {node} leaves garbage in {share} of unflushed sectors", node = it.node)
        }
        Fault::IoError(it) => {
            let [reads, writes] = [it.read_ppm, it.write_ppm].map(percent);
            of(it.node, format!("disk fails {reads} of reads and {writes} of writes"))
        }
        Fault::SyncError(it) => of(it.node, format!("disk fails {} of flushes", percent(it.ppm))),
        Fault::ShortRead(it) => {
            let share = percent(it.ppm);
            sentence!("{share} of {node}'s reads return too few bytes", node = it.node)
        }
        Fault::LostWrite(it) => of(it.node, format!("disk silently drops {} of writes", percent(it.ppm))),
        Fault::MisdirectedWrite(it) => of(it.node, format!("disk misdirects {} of writes", percent(it.ppm))),
        Fault::LyingFlush(it) => of(it.node, "disk reports flushes that it does not perform".to_owned()),
        Fault::NoSpace(it) => of(it.node, format!("disk has {} bytes left", it.left_bytes)),
        Fault::DiskStall(it) => sentence!("stall {node}'s disk", node = it.node),
        Fault::Wipe(it) => of(it.node, "disk is wiped".to_owned()),
        Fault::Rollback(it) => sentence!("back up {node}, to restore it later", node = it.node),
        Fault::LostFile(it) => sentence!("{node} crashes and loses a file", node = it.node),
        Fault::Redeliver(it) => sentence!("old datagrams reach {node} again", node = it.node),
    }
}

fn links(links: &Links) -> Sentence {
    let ends = |ends: &[Address]| if ends.is_empty() { "all".into() } else { Sentence::join(ends, ", ") };
    match (ends(&links.from), ends(&links.to)) {
        _ if links.from.is_empty() && links.to.is_empty() => "all links".into(),
        (from, to) if links.both_ways => sentence!("links between {from} and {to}", from, to),
        (from, to) => sentence!("links from {from} to {to}", from, to),
    }
}

/// Two significant digits, or all whole ones.
fn rounded(number: f64) -> String {
    let decimals = [10.0, 1.0, 0.1, 0.01, 0.001].iter().take_while(|limit| number < **limit).count();
    let text = format!("{number:.decimals$}");
    if decimals == 0 { text } else { text.trim_end_matches('0').trim_end_matches('.').to_owned() }
}

fn percent(ppm: u32) -> String {
    // Rounding up to 100 % would read as "all".
    if (995_000..1_000_000).contains(&ppm) {
        "over 99 %".to_owned()
    } else {
        format!("{} %", rounded(f64::from(ppm) / 1e4))
    }
}

fn span(duration: Duration) -> String {
    match duration.as_secs_f64() {
        seconds if seconds >= 0.5 => format!("{} s", rounded(seconds)),
        seconds => format!("{} ms", rounded(seconds * 1e3)),
    }
}

#[cfg(test)]
mod tests {
    use sim::fault::{ClockJump, Reorder};

    use super::*;

    #[test]
    fn faults_are_described_with_rounded_numbers() {
        let all = Links { from: Vec::new(), to: Vec::new(), both_ways: false };
        let reorder = Reorder { links: all, ppm: 634_551, by: Duration::from_nanos(18_212_323) };
        assert_eq!(
            describe_fault(&reorder.into()),
            "63 % of messages on all links are delayed by up to 18 ms"
        );
        let jump = ClockJump { node: NodeId(2), by_ns: -959_074_960 };
        assert_eq!(describe_fault(&jump.into()), "n2's clock jumps back 0.96 s");
    }
}
