//! `seedbed images`: the cache of container images.

use std::fmt::Display;
use std::path::{Path, PathBuf};

use clap::{Subcommand, ValueHint};
use serde_json::json;
use testbed::bundle::image_store;
use testbed::images::{ARCHITECTURE, Archives};
use testbed::replay::SavedRun;

use crate::exit::Exit;
use crate::problem::{Problem, warn};
use crate::term::{OutputStream, Terminal};
use crate::text::{bytes, counted, one_line};

#[derive(Debug, Subcommand)]
pub(crate) enum ImagesCommand {
    /// Show the images in the cache
    List {
        /// Print JSON, with whole digests
        #[arg(long)]
        json: bool,
    },
    /// Unpack all images of archives into the cache
    Load {
        /// Archives of `docker save`, or OCI layouts
        #[arg(required = true, value_name = "FILE", value_hint = ValueHint::AnyPath)]
        archives: Vec<PathBuf>,
    },
    /// Remove all images from the cache; no run may be using one
    Clear,
}

fn refusal(error: impl Display) -> Problem {
    Problem::refused(
        one_line(&error.to_string()),
        "docs/guides/images.md has the formats, the limits and the cache",
    )
}

pub(crate) fn run(command: &ImagesCommand, term: &Terminal) -> Result<Exit, Problem> {
    match command {
        ImagesCommand::List { json } => list(*json, term)?,
        ImagesCommand::Load { archives } => load(archives, term)?,
        ImagesCommand::Clear => {
            image_store().map_err(refusal)?.clear().map_err(refusal)?;
            term.write(OutputStream::Stdout, "the cache has no image now\n");
        }
    }
    Ok(Exit::Holds)
}

fn list(as_json: bool, term: &Terminal) -> Result<(), Problem> {
    let images = image_store().map_err(refusal)?.list().map_err(refusal)?;
    if as_json {
        let rows = images.iter().map(|it| json!({"digest": it.digest.to_string(), "names": it.names, "files": it.files, "bytes": it.bytes}));
        term.json(&json!({"images": Vec::from_iter(rows)}));
        return Ok(());
    }
    for image in &images {
        let line = format!(
            "{:.19}  {:>10}  {:>13}  {}\n",
            image.digest.to_string(),
            bytes(image.bytes),
            counted(image.files, "file"),
            one_line(&image.names.join(" ")),
        );
        term.write(OutputStream::Stdout, &line);
    }
    if images.is_empty() {
        term.write(OutputStream::Stdout, "the cache has no image\n");
    }
    Ok(())
}

fn load(paths: &[PathBuf], term: &Terminal) -> Result<(), Problem> {
    // Two archives may hold different images of one name.
    for path in paths {
        let archive = Archives::open(std::slice::from_ref(path)).map_err(refusal)?;
        let names = [archive.names(), archive.unnamed().map_err(refusal)?].concat();
        if names.is_empty() {
            let why = format!("{}: it has no image for linux/{ARCHITECTURE}", path.display());
            return Err(Problem::refused(
                why,
                format!("pull or build one with --platform linux/{ARCHITECTURE}"),
            ));
        }
        for name in names {
            let digest = archive.load(&name).map_err(refusal)?.unwrap_or_default();
            term.write(OutputStream::Stdout, &format!("{digest:.19}  {}\n", one_line(&name)));
        }
    }
    Ok(())
}

/// Applies `--images` to a replay.
pub(crate) fn take_images(path: &Path, replay: &mut SavedRun, archives: &[PathBuf]) -> Result<(), Problem> {
    let refuse = |why: &str, help: &str| Err(Problem::refused(format!("{}: {why}", path.display()), help));
    if replay.is_bundle() {
        return refuse(
            "a bundle runs only its own files",
            "leave out --images, or take the bundle's replay.json with tar",
        );
    }
    let Some(changed) = replay.take_images(&Archives::open(archives).map_err(refusal)?).map_err(refusal)?
    else {
        return refuse(
            "the archives have none of its images",
            "save them under the names that its scenario gives",
        );
    };
    for name in changed {
        let what = format!("{}: the image {name} has changed", path.display());
        warn(&one_line(&what), "the run has the new files, with the saved commands and variables");
    }
    Ok(())
}
