//! `sweep --coverage`: the functions of Linux programs that never ran.

use std::cmp::Reverse;

use serde_json::{Value, json};
use testbed::sweep::{FileCoverage, FunctionCoverage, Work};

use crate::problem::Problem;
use crate::text::{count, counted, one_line};

/// Without `--verbose`, this many files are listed, each with this many functions.
const FILES_MAX: usize = 6;
const FUNCTIONS_MAX: usize = 8;

pub(super) fn enable(work: &mut Work) -> Result<(), Problem> {
    if work.scenarios.iter().all(|scenario| scenario.commands().is_none()) {
        let help = "leave it out, or add `cluster.command` or a table [service.NAME]";
        return Err(Problem::refused("--coverage is for Linux programs, and no scenario has one", help));
    }
    work.functions = Some(FunctionCoverage::default());
    Ok(())
}

pub(super) fn text(work: &Work, verbose: bool) -> String {
    let Some(functions) = &work.functions else { return String::new() };
    let files = functions.files();
    let mut files = Vec::from_iter(files.iter());
    // The system under test usually runs far more code than the shells and the libraries around it.
    files.sort_by_key(|(_, file)| Reverse(reached(file)));
    let shown = if verbose { files.len() } else { FILES_MAX };
    let mut text =
        String::from_iter(files.iter().take(shown).map(|(path, file)| of_file(path, file, verbose)));
    if files.len() > shown {
        text += &format!("{}; --verbose lists all\n", counted((files.len() - shown) as u64, "more file"));
    }
    text
}

fn reached(file: &FileCoverage) -> u64 {
    (file.functions - file.unreached.len()) as u64
}

fn of_file(path: &str, file: &FileCoverage, verbose: bool) -> String {
    let path = one_line(path);
    if file.functions == 0 {
        return format!("{path}: no table of its functions was found\n");
    }
    let mut text =
        format!("{path}: {} of {} ran\n", count(reached(file)), counted(file.functions as u64, "function"));
    let mut unreached = Vec::from_iter(&file.unreached);
    unreached.sort_by_key(|(_, function)| (function.name.is_none(), Reverse(function.bytes)));
    let shown = if verbose { unreached.len() } else { FUNCTIONS_MAX };
    for (address, function) in unreached.iter().take(shown) {
        let name = function.name.as_deref().map_or_else(|| format!("the function at {address:#x}"), one_line);
        text += &format!("  never ran: {name}\n");
    }
    if unreached.len() > shown {
        text += &format!("  and {} more; --verbose lists all\n", count((unreached.len() - shown) as u64));
    }
    text
}

pub(super) fn document(functions: &FunctionCoverage) -> Value {
    let of_file = |(path, file): (&String, &FileCoverage)| {
        let unreached = file
            .unreached
            .iter()
            .map(|(address, it)| json!({ "address": address, "name": it.name, "bytes": it.bytes }));
        json!({ "file": path, "functions": file.functions, "never_ran": Vec::from_iter(unreached) })
    };
    functions.files().iter().map(of_file).collect()
}
