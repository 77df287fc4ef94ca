//! Faults in words. Their `Display` is the trace's text, which is exact and must not change.

use std::fmt::Display;
use std::time::Duration;

use contract::Address;
use sim::{Blocking, Fault, Links};

/// Describes a fault for a person, with rounded numbers.
pub(crate) fn describe_fault(fault: &Fault) -> String {
    let messages = |ppm, on| format!("{} of messages on {}", percent(ppm), links(on));
    let times = |permille: u32| format!("{} times", rounded(f64::from(permille) / 1e3));
    match fault {
        Fault::Loss(it) => format!("{} are lost", messages(it.ppm, &it.links)),
        Fault::Duplicate(it) => format!("{} are duplicated", messages(it.ppm, &it.links)),
        Fault::Corrupt(it) => format!("{} are corrupted", messages(it.ppm, &it.links)),
        Fault::Reorder(it) => format!("{} are delayed by up to {}", messages(it.ppm, &it.links), span(it.by)),
        Fault::Cut(it) => {
            let fate = if it.blocking == Blocking::Hold { "held back" } else { "cut off" };
            format!("messages on {} are {fate}", joined(it.links.iter().map(links), " and "))
        }
        Fault::SlowLink(it) if it.permille == 1000 => {
            format!("messages on {} take {} longer", links(&it.links), span(it.extra))
        }
        Fault::SlowLink(it) => {
            format!(
                "messages on {} take {} as long, plus {}",
                links(&it.links),
                times(it.permille),
                span(it.extra)
            )
        }
        Fault::SlowNode(it) => format!("{}'s messages take {} as long", it.node, times(it.permille)),
        Fault::SlowDisk(it) => format!("{}'s disk takes {} as long", it.node, times(it.permille)),
        Fault::SlowCpu(it) => format!(
            "{} computes {} as long, plus {} for each message",
            it.node,
            times(it.permille),
            span(it.per_message)
        ),
        Fault::Throttle(it) => {
            let rate = rounded(it.bandwidth.bytes_per_second as f64 / 1e3);
            format!("the bandwidth of {} falls to {rate} kB/s", links(&it.links))
        }
        Fault::Swizzle(it) => {
            format!(
                "the links of {} are cut and restored in turn within {}",
                joined(&it.nodes, ", "),
                span(it.over)
            )
        }
        Fault::ClockJump(it) => {
            let way = if it.by_ns < 0 { "back" } else { "ahead" };
            format!("{}'s clock jumps {way} {}", it.node, span(Duration::from_nanos(it.by_ns.unsigned_abs())))
        }
        Fault::ClockDrift(it) => {
            let way = if it.ppm < 0 { "slow" } else { "fast" };
            format!("{}'s clock runs {} {way}", it.node, percent(it.ppm.unsigned_abs()))
        }
        Fault::BitRot(it) => format!("bits flip in flushed sectors of {}'s disk", it.node),
        Fault::LatentSector(it) => format!("flushed sectors of {}'s disk become unreadable", it.node),
        Fault::Garbage(it) => {
            format!("a power loss of {} leaves garbage in {} of unflushed sectors", it.node, percent(it.ppm))
        }
        Fault::IoError(it) => {
            format!(
                "{}'s disk fails {} of reads and {} of writes",
                it.node,
                percent(it.read_ppm),
                percent(it.write_ppm)
            )
        }
        Fault::SyncError(it) => format!("{}'s disk fails {} of flushes", it.node, percent(it.ppm)),
        Fault::ShortRead(it) => format!("{} of {}'s reads return too few bytes", percent(it.ppm), it.node),
        Fault::LostWrite(it) => format!("{}'s disk silently drops {} of writes", it.node, percent(it.ppm)),
        Fault::MisdirectedWrite(it) => format!("{}'s disk misdirects {} of writes", it.node, percent(it.ppm)),
        Fault::LyingFlush(it) => format!("{}'s disk reports flushes that it does not perform", it.node),
        Fault::NoSpace(it) => format!("{}'s disk has {} bytes left", it.node, it.left_bytes),
        Fault::Wipe(it) => format!("{}'s disk is wiped", it.node),
        Fault::LostFile(it) => format!("{} crashes and loses a file", it.node),
        Fault::Redeliver(it) => format!("old datagrams reach {} again", it.node),
        _ => fault.to_string(),
    }
}

fn joined(items: impl IntoIterator<Item = impl Display>, by: &str) -> String {
    Vec::from_iter(items.into_iter().map(|item| item.to_string())).join(by)
}

fn links(links: &Links) -> String {
    let ends = |ends: &[Address]| if ends.is_empty() { "all".to_owned() } else { joined(ends, ", ") };
    match (ends(&links.from), ends(&links.to)) {
        _ if links.from.is_empty() && links.to.is_empty() => "all links".to_owned(),
        (from, to) if links.both_ways => format!("links between {from} and {to}"),
        (from, to) => format!("links from {from} to {to}"),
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
    use contract::NodeId;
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
