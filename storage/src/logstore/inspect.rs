//! Text dumps of a log-structured store's files.

use super::merged::{TRAILER, hint_identity};
use super::segment::SegmentKind;
use crate::format::{LogFormat, StoreFormat};
use crate::inspect::describe_batch;

/// The files of a log-structured store.
pub(crate) const FORMAT: StoreFormat = StoreFormat {
    name: "log-structured store",
    lock_file: "0000000000.merging",
    is_marker: |name| {
        [SegmentKind::Plain, SegmentKind::Merged].iter().any(|kind| name.ends_with(kind.suffix()))
    },
    logs: &[
        LogFormat {
            name: "segment of a log-structured store",
            identity: |number| SegmentKind::Plain.identity(number),
            describe: describe_batch,
        },
        LogFormat {
            name: "merged segment of a log-structured store",
            identity: |number| SegmentKind::Merged.identity(number),
            describe: |tag, payload| match tag {
                TRAILER => Some(format!("trailer, {} bytes", payload.len())),
                changes => describe_batch(changes, payload),
            },
        },
        LogFormat {
            name: "hint of a log-structured store",
            identity: hint_identity,
            describe: |tag, payload| match tag {
                TRAILER => Some("end".to_owned()),
                entries => Some(format!("{entries} entries, {} bytes", payload.len())),
            },
        },
    ],
    dump_other: |_, _| None,
};
