//! `seedbed storage`: inspects the files of real stores.
//!
//! `verify` works on a copy, because opening a store runs recovery and the original must not change. Another process
//! may have the store open. That process is not blocked, and the verdict applies to one point in time.

use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use server::{LocalDatabase, ServerError};
use testbed::storage::inspect::{self, Dump};
use testbed::storage::verify::{self, Kind, Sound};

use crate::args::{DumpArgs, VerifyArgs};
use crate::exit::Exit;
use crate::problem::Problem;
use crate::term::{OutputStream, Style, Terminal};

/// The condition of a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum StoreCondition {
    Intact,
    /// The tail of a log is invalid. This is expected after a power loss. Otherwise the last write is damaged. The
    /// files alone cannot distinguish the two.
    Cut,
    /// The files kept changing, so no consistent copy could be made.
    Changing,
    Damaged,
}

impl StoreCondition {
    fn name(self) -> &'static str {
        match self {
            Self::Intact => "intact",
            Self::Cut => "intact up to a cut",
            Self::Changing => "not judged",
            Self::Damaged => "damaged",
        }
    }

    fn style(self) -> Style {
        match self {
            Self::Intact => Style::Green,
            Self::Cut | Self::Changing => Style::Yellow,
            Self::Damaged => Style::Red,
        }
    }
}

/// The condition of a store, with details for the user.
struct StoreReport {
    condition: StoreCondition,
    details: Vec<String>,
}

impl From<Result<Sound, Box<dyn Error>>> for StoreReport {
    fn from(verified: Result<Sound, Box<dyn Error>>) -> Self {
        let Sound { torn, records } = match verified {
            Ok(sound) => sound,
            Err(error) => {
                return Self { condition: StoreCondition::Damaged, details: vec![error.to_string()] };
            }
        };
        let condition = if torn.is_empty() { StoreCondition::Intact } else { StoreCondition::Cut };
        let records = records.map(|records| format!("{records} records"));
        Self { condition, details: torn.iter().map(ToString::to_string).chain(records).collect() }
    }
}

/// Something that `verify` reports on.
enum Subject {
    Store(Kind),
    /// A server's folder that lost a part. Its stores may look sound, so they are not judged.
    DamagedFolder(ServerError),
}

/// Checks the integrity of every store and of every server's folder, in and below the folders.
pub(crate) fn verify(args: &VerifyArgs, term: &Terminal) -> Result<Exit, Problem> {
    let mut stores = Vec::new();
    for folder in &args.folders {
        let before = stores.len();
        // Only the server's folder above a store knows which files the store must have.
        let above = fs::canonicalize(folder).ok().and_then(|folder| Some(folder.parent()?.to_owned()));
        match above.as_deref().map(server::verify_folder) {
            Some(Err(
                error @ (ServerError::Incomplete { .. }
                | ServerError::BrokenSeal { .. }
                | ServerError::LostRecords { .. }),
            )) => {
                stores.extend(above.map(|above| (above, Subject::DamagedFolder(error))));
            }
            _ => find_stores(folder, &mut stores)?,
        }
        if stores.len() == before {
            return Err(Problem::NoStore(folder.clone()));
        }
    }
    let mut conditions = Vec::new();
    let mut documents = Vec::new();
    for (path, subject) in stores {
        let (kind, StoreReport { condition, details }) = match subject {
            Subject::Store(kind) => (kind.name(), verify_copy(&path, kind)?),
            Subject::DamagedFolder(error) => {
                let details = vec![error.without_folder()];
                let kind = if LocalDatabase::is_in(&path) { "database" } else { "server's folder" };
                (kind, StoreReport { condition: StoreCondition::Damaged, details })
            }
        };
        let verdict = term.paint(Terminal::people(args.json), condition.style(), condition.name());
        let colon = if details.is_empty() { "" } else { ": " };
        term.write(
            Terminal::people(args.json),
            &format!("{}: {kind}, {verdict}{colon}{}\n", path.display(), details.join("; ")),
        );
        documents.push(json!({
            "store": path, "kind": kind, "finding": condition.name(), "said": details,
        }));
        conditions.push(condition);
    }
    let worst = match conditions.into_iter().max() {
        None | Some(StoreCondition::Intact) => Exit::Holds,
        Some(StoreCondition::Cut | StoreCondition::Changing) => Exit::Inconclusive,
        Some(StoreCondition::Damaged) => Exit::Violation,
    };
    if args.json {
        term.json(&json!({ "stores": documents }));
    }
    Ok(worst)
}

fn find_stores(folder: &Path, stores: &mut Vec<(PathBuf, Subject)>) -> Result<(), Problem> {
    match server::verify_folder(folder) {
        Ok(()) => {}
        // A file that cannot be read is not known to be damaged.
        Err(error @ ServerError::Storage { .. }) => return Err(error.into()),
        Err(error) => {
            stores.push((folder.to_owned(), Subject::DamagedFolder(error)));
            return Ok(());
        }
    }
    let refuse = |error| Problem::Read(folder.to_owned(), error);
    let mut names = Vec::new();
    let mut below = Vec::new();
    for entry in fs::read_dir(folder).map_err(refuse)? {
        let entry = entry.map_err(refuse)?;
        if entry.path().is_dir() {
            below.push(entry.path());
        } else {
            names.push(entry.file_name().to_string_lossy().into_owned());
        }
    }
    stores.extend(Kind::of(&names).map(|kind| (folder.to_owned(), Subject::Store(kind))));
    below.sort();
    below.iter().try_for_each(|folder| find_stores(folder, stores))
}

/// Opens a copy of a store and reads all of it.
fn verify_copy(path: &Path, kind: Kind) -> Result<StoreReport, Problem> {
    let copy = std::env::temp_dir().join(format!("seedbed-verify-{}", std::process::id()));
    let _ = fs::remove_dir_all(&copy);
    let copied = verify::copy(path, &copy.join("store"));
    let done = copied.map_err(|error| Problem::Read(path.to_owned(), error)).map(|is_consistent| {
        let mut report = if is_consistent {
            StoreReport::from(server::verify_store(&copy, "store", kind))
        } else {
            let details = "its files change while they are read; close the store first";
            StoreReport { condition: StoreCondition::Changing, details: vec![details.to_owned()] }
        };
        report.details.extend(verify::holder(path).map(|holder| format!("open in {holder}")));
        report
    });
    let _ = fs::remove_dir_all(&copy);
    done
}

/// The process that has the file's store open.
fn holder_of(file: &Path) -> Option<String> {
    let folder = file.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    verify::holder(folder).map(|holder| holder.to_string())
}

/// Prints the contents of store files.
pub(crate) fn dump(args: &DumpArgs, term: &Terminal) -> Result<Exit, Problem> {
    let mut worst = Exit::Holds;
    let mut documents: Vec<Value> = Vec::new();
    for path in &args.files {
        let bytes = fs::read(path).map_err(|error| Problem::Read(path.clone(), error))?;
        let name = path.file_name().map_or_else(String::new, |name| name.to_string_lossy().into_owned());
        let dump =
            inspect::dump(&name, &bytes).map_err(|error| Problem::NotAStoreFile(path.clone(), error))?;
        let holder = holder_of(path);
        match (&dump.flaw, &holder) {
            (None, _) => {}
            (Some(_), None) => worst = Exit::Violation,
            // Another process has the store open. The apparent damage may be an unfinished write, so the result is
            // inconclusive.
            (Some(_), Some(_)) if worst == Exit::Holds => worst = Exit::Inconclusive,
            (Some(_), Some(_)) => {}
        }
        let people = Terminal::people(args.json);
        term.write(people, &render(path, &dump, holder.as_deref(), term, people));
        documents.push(json!({
            "file": path, "kind": dump.kind, "lines": dump.lines, "flaw": dump.flaw, "open_in": holder,
        }));
    }
    if args.json {
        term.json(&json!({ "files": documents }));
    }
    Ok(worst)
}

fn render(path: &Path, dump: &Dump, holder: Option<&str>, term: &Terminal, out: OutputStream) -> String {
    let open = holder.map_or_else(String::new, |holder| format!(", open in {holder}"));
    let mut text = format!("{}: {}{open}\n", term.paint(out, Style::Bold, path.display()), dump.kind);
    for line in &dump.lines {
        text += &format!("  {line}\n");
    }
    if let Some((offset, what)) = dump.flaw {
        text += &format!("  {} at byte {offset}: {what}\n", term.paint(out, Style::Red, "bad"));
    }
    text
}
