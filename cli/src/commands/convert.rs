//! `seedbed history convert`: a history in another format.

use std::fs;

use testbed::checker::Budget;
use testbed::checker::formats::{edn, jsonl};

use super::check::{HistorySource, read, require_events};
use crate::args::{ConvertArgs, OutputFormat};
use crate::exit::Exit;
use crate::problem::{BadHistory, Problem};
use crate::term::Terminal;

/// Reads, converts and writes a history.
pub(crate) fn run(args: &ConvertArgs, term: &Terminal) -> Result<Exit, Problem> {
    let (mut recording, model, text) = read(&args.file, &args.reading).map_err(Problem::History)?;
    let bad = |text: HistorySource, error| {
        let text = text.into_string();
        Problem::History(Box::new(BadHistory { path: args.file.clone(), text, error, help: None }))
    };
    if let Err(error) = require_events(&recording) {
        return Err(bad(text, error));
    }
    if let Some(model) = model {
        recording.model = Some(model.name().to_owned());
    }
    let converted = match args.to {
        OutputFormat::Jsonl => jsonl::write(&recording),
        OutputFormat::Edn => edn::write(&recording),
        OutputFormat::Porcupine => {
            let document =
                recording.model(None).and_then(|model| model.porcupine(&recording, Budget::default()));
            format!("{}\n", document.map_err(|error| bad(text, error))?)
        }
    };
    match &args.out {
        Some(path) => fs::write(path, converted).map_err(|error| Problem::Write(path.clone(), error))?,
        None => term.data(&converted),
    }
    Ok(Exit::Holds)
}
