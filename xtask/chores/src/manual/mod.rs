//! `cargo xtask manual`: runs the manual's examples, generates its tables and follows its links.
//!
//! | In a page | Meaning |
//! |---|---|
//! | a `console` block | commands after `$ `, each followed by its output; see [`session`] |
//! | a block marked `file=NAME` | a file that later commands of the page read |
//! | an `sh` block | commands that need the checkout; each must be a line of `.ci/run` or `.ci/full` |
//! | `<!--table:NAME-->` … `<!--end-->` | a table of [`tables`] |
//!
//! It also draws the pictures of the [`lessons`].

mod lessons;
mod links;
pub(crate) mod pictures;
mod session;
mod tables;

use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::release::build;
use session::ShellSession;

const FOLDERS: [&str; 6] = ["", "docs", "docs/guides", lessons::FOLDER, "docs/reference", "docs/results"];

#[derive(clap::Args)]
pub(crate) struct ManualArgs {
    /// Update the pages instead of comparing them.
    #[arg(long)]
    write: bool,
    /// The pages; all by default.
    pages: Vec<PathBuf>,
}

/// Returns whether every page is up to date.
pub(crate) fn run(root: &Path, options: &ManualArgs) -> io::Result<bool> {
    let root = root.canonicalize()?;
    let program = build(&root)?;
    let pages = if options.pages.is_empty() { pages(&root)? } else { options.pages.clone() };
    let mut failed = 0;
    for page in &pages {
        if let Err(error) = check(&root, page, &program, options.write) {
            eprintln!("{}: {error}", page.display());
            failed += 1;
        }
    }
    println!("manual: {failed} of {} pages failed", pages.len());
    Ok(failed == 0)
}

fn pages(root: &Path) -> io::Result<Vec<PathBuf>> {
    let mut pages = Vec::new();
    for folder in FOLDERS {
        for entry in fs::read_dir(root.join(folder))? {
            pages.push(entry?.path());
        }
    }
    pages.retain(|path| path.extension().is_some_and(|extension| extension == "md"));
    pages.sort();
    Ok(pages)
}

fn check(root: &Path, page: &Path, program: &Path, write: bool) -> io::Result<()> {
    let old = fs::read_to_string(page)?;
    let mut session = ShellSession::new(program, root.join("target/manual"))?;
    let new = updated(root, &old, &mut session)?;
    if write {
        fs::write(page, &new)?;
    } else if new != old {
        let diff = similar::TextDiff::from_lines(&old, &new).unified_diff().to_string();
        return Err(io::Error::other(format!("out of date; run `cargo xtask manual --write`\n{diff}")));
    }
    if let Some(name) = lessons::name_of(page) {
        lessons::draw(page, name, &mut session, write)?;
        lessons::check_form(name, &new)?;
    }
    links::check(page, &new)
}

/// The page with current outputs and tables.
fn updated(root: &Path, page: &str, session: &mut ShellSession) -> io::Result<String> {
    let (mut new, mut rest) = (String::new(), page);
    while let Some((line, after)) = rest.split_once('\n') {
        new += &format!("{line}\n");
        rest = after;
        let (info, end) = match (line.strip_prefix("```"), line.strip_prefix("<!--")) {
            (Some(info), _) => (info, "```\n"),
            (_, Some(info)) => (info.trim_end_matches("-->"), "<!--end-->\n"),
            _ => continue,
        };
        let body;
        (body, rest) =
            rest.split_once(end).ok_or_else(|| io::Error::other(format!("{line} is not closed")))?;
        new += &(block(root, info, body, session)? + end);
    }
    Ok(new + rest)
}

fn block(root: &Path, info: &str, body: &str, session: &mut ShellSession) -> io::Result<String> {
    if let Some(name) = info.strip_prefix("table:") {
        return tables::named(root, name);
    }
    if let Some((_, name)) = info.split_once(" file=") {
        session.save(name, body)?;
        return Ok(body.to_owned());
    }
    match info {
        "console" => return session.run(body),
        "sh" => {
            let ci = fs::read_to_string(root.join(".ci/run"))? + &fs::read_to_string(root.join(".ci/full"))?;
            let mut commands = body.lines().filter_map(|line| line.split(" #").next()).map(str::trim);
            if let Some(command) = commands.find(|command| !ci.lines().any(|line| line.trim() == *command)) {
                return Err(io::Error::other(format!("CI does not run `{command}`")));
            }
        }
        "rust" | "python" | "toml" | "json" | "yaml" | "text" => {}
        _ => {
            return Err(io::Error::other(format!(
                "nothing checks a block marked `{info}`; use `console` or `text`"
            )));
        }
    }
    Ok(body.to_owned())
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    fn update(page: &str) -> Result<String, String> {
        let mut session = ShellSession::new(Path::new("/bin/sh"), PathBuf::new())
            .expect("creating a temporary folder should succeed");
        updated(crate::root(), page, &mut session).map_err(|error| error.to_string())
    }

    #[test]
    fn updating_the_manual_replaces_stale_command_output_but_keeps_wildcards() {
        let page = |last| {
            format!(
                "```text file=a\nskip\ntook 3 s\nnew\n```\n```console\n$ mkdir b\n$ cd b\n$ cat ../a\n...\ntook [..] s\n{last}\n```\n"
            )
        };
        assert_eq!(update(&page("new")), Ok(page("new")));
        assert_eq!(update(&page("old")), Ok(page("new")));
    }

    #[test]
    fn stale_generated_table_is_replaced() {
        let new = update("<!--table:options-->\nstale row\n<!--end-->\n")
            .expect("the `options` table should be generated");
        assert!(new.contains("| `pre-vote` | `true` |") && !new.contains("stale row"), "{new}");
    }

    #[test]
    fn failing_or_untested_commands_in_the_manual_are_reported() {
        for (page, why) in [
            ("```console\n$ false\n```\n", "expected exit code 0"),
            ("```console\n$ true   # exits with 1\n```\n", "expected exit code 1"),
            ("```sh\ncargo fly\n```\n", "does not run `cargo fly`"),
            ("```\nseedbed run\n```\n", "nothing checks"),
        ] {
            assert!(update(page).is_err_and(|error| error.contains(why)), "{page}");
        }
    }
}
