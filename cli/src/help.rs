//! The first page of `--help`: the commands in groups, and an example. clap lists commands under one heading only.

use std::fmt::Write;

use clap::{Command, CommandFactory};

use crate::args::Args;
use crate::wrap;

const GROUPS: [(&str, &[&str]); 7] = [
    ("Find failures", &["run", "sweep", "hunt", "explore", "maelstrom"]),
    ("Understand a failure", &["replay", "shrink", "play", "explain", "pack"]),
    ("Measure", &["compare", "budget", "calibrate"]),
    ("Judge histories", &["check", "history"]),
    (
        "Run real servers",
        &[
            "cluster",
            "serve",
            "kv",
            #[cfg(feature = "sql")]
            "sql",
            "torture",
            "storage",
        ],
    ),
    ("Learn", &["grade"]),
    (
        "Set up",
        &[
            "new",
            "list",
            "shelf",
            #[cfg(feature = "images")]
            "images",
            "doctor",
            "schema",
            "completions",
            "man",
        ],
    ),
];

const EXAMPLE: &str = "  seedbed run quickstart --open
  seedbed sweep kv/one-partition --bug read-without-quorum --seeds 0..20
  seedbed play runs/FILE.json --open
";

/// The command line with that page.
pub(crate) fn command() -> Command {
    let command = Args::command();
    let (heading, literal) = (*command.get_styles().get_header(), *command.get_styles().get_literal());
    let mut page = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (title, names) in GROUPS {
        let _ = writeln!(page, "\n{heading}{title}:{heading:#}");
        for name in names {
            let about = command.find_subcommand(name).and_then(Command::get_about);
            let about = about.expect("a group should name only commands with a description");
            let _ = writeln!(page, "  {literal}{name:<11}{literal:#}  {about}");
        }
    }
    let _ = writeln!(page, "\n{heading}Examples:{heading:#}\n{EXAMPLE}");
    let _ = write!(
        page,
        "`seedbed help COMMAND` describes a command.\n\n{heading}Options:{heading:#}\n{{options}}{{after-help}}"
    );
    // Without a terminal, lines stay whole for `grep`. clap takes 0 for that.
    let width = wrap::columns(&console::Term::stdout()).unwrap_or(0);
    command.help_template(page).term_width(width)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_command_is_in_one_group() {
        let command = Args::command();
        let mut declared = Vec::from_iter(command.get_subcommands().map(Command::get_name));
        let mut grouped = GROUPS.map(|(_, names)| names).concat();
        declared.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, declared);
    }
}
