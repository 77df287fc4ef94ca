//! The first page of `--help`: the commands in groups, and an example. clap lists commands under one heading only.

use std::fmt::Write;

use clap::{Arg, Command, CommandFactory};

use crate::args::Args;
use crate::wrap;

const GROUPS: [(&str, &[&str]); 8] = [
    ("Start here", &["test", "new", "run", "replay", "compare", "doctor"]),
    ("Find failures", &["sweep", "hunt", "explore", "maelstrom"]),
    ("Understand a failure", &["shrink", "play", "explain", "pack"]),
    ("Measure", &["budget", "calibrate"]),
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
            "list",
            "shelf",
            #[cfg(feature = "images")]
            "images",
            "schema",
            "completions",
            "man",
        ],
    ),
];

const EXAMPLE: &str = "  seedbed run quickstart --open
  seedbed new shop --application
  seedbed test shop/scenario.toml
";

/// The flags that `-h` shows, for each command with many.
const COMMON_FLAGS: [(&str, &[&str]); 14] = [
    ("test", &["for", "runs", "seed", "set", "images", "out", "json", "open"]),
    ("new", &["application", "skill", "from", "command", "program", "protocol", "lab"]),
    ("run", &["seed", "set", "bug", "row", "verbose", "json", "report", "open"]),
    ("replay", &["allow-commands", "expect", "refresh", "shell", "trace", "json", "report", "open"]),
    ("compare", &["vary", "seeds", "set", "row", "csv", "json", "report", "open"]),
    ("sweep", &["seeds", "for", "set", "bug", "max-failures", "json", "junit", "report"]),
    ("hunt", &["for", "runs", "seed", "set", "bug", "max-failures", "json", "report"]),
    ("explore", &["nodes", "epochs", "depth", "writes", "crashes", "bug", "for", "report"]),
    ("shrink", &["allow-commands", "seed", "set", "bug", "max-runs", "out", "json", "report"]),
    ("play", &["allow-commands", "bug", "protocol", "all", "picture", "json", "report", "open"]),
    ("cluster", &["nodes", "data", "port", "protocol", "engine", "sharded", "sql"]),
    ("serve", &["data", "listen", "peers", "id", "join", "protocol", "engine", "sql"]),
    ("torture", &["nodes", "protocol", "engine", "bug", "time", "seed", "out", "json"]),
    ("grade", &["only", "seeds", "shrink", "bin", "out", "json", "junit"]),
];

/// The command line with that page. A short help has only the first commands, or the common flags.
pub(crate) fn command(is_short: bool) -> Command {
    let command = if is_short { with_common_flags(Args::command()) } else { Args::command() };
    let (heading, literal) = (*command.get_styles().get_header(), *command.get_styles().get_literal());
    let mut page = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (index, (title, names)) in GROUPS.into_iter().enumerate() {
        let _ = writeln!(page, "\n{heading}{title}:{heading:#}");
        for name in names {
            let about = command.find_subcommand(name).and_then(Command::get_about);
            let about = about.expect("a group should name only commands with a description");
            let _ = writeln!(page, "  {literal}{name:<11}{literal:#}  {about}");
        }
        if index == 0 {
            let _ = write!(page, "\n{heading}Examples:{heading:#}\n{EXAMPLE}");
        }
        if is_short {
            page += "\n`seedbed --help` lists all commands.";
            break;
        }
    }
    page += "\n";
    let _ = write!(
        page,
        "`seedbed help COMMAND` describes a command.\n\n{heading}Options:{heading:#}\n{{options}}{{after-help}}"
    );
    // Without a terminal, lines stay whole for `grep`. clap takes 0 for that.
    let width = wrap::columns(&console::Term::stdout()).unwrap_or(0);
    command.help_template(page).term_width(width)
}

fn with_common_flags(mut command: Command) -> Command {
    // A command has no flags until it is built.
    command.build();
    for (name, common) in COMMON_FLAGS {
        let shorten = |flag: Arg| {
            let is_rare = flag.get_long().is_some_and(|long| long != "help" && !common.contains(&long));
            if is_rare { flag.hide(true) } else { flag }
        };
        let own = command.find_subcommand_mut(name).expect("the table should name only commands");
        *own = std::mem::take(own).mut_args(shorten).after_help("--help lists all flags.");
    }
    command
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_help_of_each_command_has_few_flags_and_all_that_are_listed() {
        for command in command(true).get_subcommands() {
            let shown = command.get_arguments().filter(|flag| !flag.is_hide_set()).filter_map(Arg::get_long);
            let shown = Vec::from_iter(shown.filter(|long| !["help", "version"].contains(long)));
            assert!(shown.len() <= 10, "{}: {shown:?}", command.get_name());
            if let Some((name, common)) = COMMON_FLAGS.iter().find(|(name, _)| *name == command.get_name()) {
                assert_eq!(shown.len(), common.len(), "{name}: {shown:?}");
            }
        }
    }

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
