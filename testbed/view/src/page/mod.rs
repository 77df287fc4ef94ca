//! A self-contained HTML report.
//!
//! The file holds a fixed script, a fixed style, and each [`Chapter`] as gzipped JSON in Base64. User text is thus
//! never markup, and the script inserts it only as text. The content security policy allows only that script and that
//! style, by their hashes.
//!
//! A report holds at most 8 MB and 1 048 576 events, and that of an imported history 100 000 operations. Beyond these
//! limits, a passing run's plots use a sample of the latencies. Tables are truncated at 1 000 lines, labels at 600
//! characters, and output lines at 2 000 characters.
//!
//! If the run ends at its first violation (`check.stop-at-first`), the report does not show the operations' linearized
//! order.

mod chapter;
mod columns;
mod figures;

use std::fmt::Write as _;
use std::io::{BufWriter, Write as _};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use flate2::Compression;
use flate2::write::GzEncoder;
use serde::Serialize;
use sha2::{Digest as _, Sha256};
use timeline::Timeline;

pub use self::chapter::{Chapter, Curve, FindingCard, Mark, Plot, Section, Series, Tone};
use self::columns::TimelineColumns;

/// A page stays below this size, in bytes.
pub const BYTES_MAX: usize = 8_000_000;

const STYLE: &str = include_str!("assets/page.css");
const SCRIPT: &str = concat!(
    "'use strict';\n",
    include_str!("assets/dom.js"),
    include_str!("assets/plots.js"),
    include_str!("assets/run.js"),
    include_str!("assets/axis.js"),
    include_str!("assets/lanes.js"),
    include_str!("assets/rates.js"),
    include_str!("assets/room.js"),
    include_str!("assets/output.js"),
    include_str!("assets/diagram.js"),
    include_str!("assets/panels.js"),
    include_str!("assets/player.js"),
    include_str!("assets/findings.js"),
    include_str!("assets/page.js"),
);
/// Upper bounds on the bytes of markup around the page and around one chapter.
const FRAME_BYTES: usize = 1000;
const CHAPTER_FRAME_BYTES: usize = 100;

/// A chapter encoded for the file.
#[derive(Clone, Debug)]
pub struct Packed {
    head: String,
    timeline: String,
}

impl Chapter {
    /// Packs the chapter for a page whose size limit is shared by `chapters` chapters. A timeline that does not fit is
    /// narrowed to a window around its failure.
    pub fn pack(&self, timeline: Option<Timeline>, chapters: usize) -> Packed {
        let head = pack(self);
        let share = (BYTES_MAX - STYLE.len() - SCRIPT.len() - FRAME_BYTES) / chapters.max(1);
        let room = share.saturating_sub(head.len() + CHAPTER_FRAME_BYTES);
        Packed { head, timeline: timeline.and_then(|timeline| fit(timeline, room)).unwrap_or_default() }
    }
}

/// Packs as much of a timeline as fits. Returns `None` if no event fits.
fn fit(mut timeline: Timeline, room: usize) -> Option<String> {
    while !timeline.events.is_empty() {
        let packed = pack(&TimelineColumns::of(&timeline));
        if packed.len() <= room {
            return Some(packed);
        }
        let all = timeline.events.len();
        let keep = (all as f64 * room as f64 / packed.len() as f64 * 0.9) as usize;
        // Only `keep` events fit on the page. Take nine tenths of them from before the failure, to show its causes.
        let end = (timeline.events_to_failure() + keep / 10).clamp(keep, all);
        timeline.narrow(end - keep..end);
    }
    None
}

fn pack(value: &impl Serialize) -> String {
    let mut gzip = GzEncoder::new(Vec::new(), Compression::new(4));
    let mut buffer = BufWriter::new(&mut gzip);
    serde_json::to_writer(&mut buffer, value)
        .expect("serialising a chapter or timeline to a Vec cannot fail");
    buffer.flush().expect("writing to a Vec cannot fail");
    drop(buffer);
    BASE64_STANDARD.encode(gzip.finish().expect("writing to a Vec cannot fail"))
}

/// The page of some chapters.
pub fn html(chapters: &[Packed]) -> String {
    // The page's content security policy lists the hashes of its style and script. Browsers convert CRLF to LF before
    // hashing (HTML, "Preprocessing the input stream"), so do the same.
    let [style, script] = [STYLE, SCRIPT].map(|text| text.replace("\r\n", "\n"));
    let [style_hash, script_hash] =
        [&style, &script].map(|text| BASE64_STANDARD.encode(Sha256::digest(text)));
    let mut data = String::new();
    for Packed { head, timeline } in chapters {
        let _ = writeln!(data, "<script type=\"text/plain\" data-head=\"{head}\">{timeline}</script>");
    }
    format!(
        include_str!("assets/page.html"),
        style = style,
        script = script,
        data = data,
        style_hash = style_hash,
        script_hash = script_hash
    )
}
