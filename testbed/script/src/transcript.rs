//! Runs the blocks of a script, and writes the script again with their output.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use crate::Runner;
use crate::syntax::{self, Command};

/// A command that did not end as the script expects.
#[derive(Debug, thiserror::Error)]
enum CommandError {
    #[error("command '{name}' failed at line {line}: {reason}")]
    Failed { name: String, line: usize, reason: String },
    #[error("expected command '{name}' to fail at line {line}, succeeded with: {output}")]
    Succeeded { name: String, line: usize, output: String },
}

/// Returns the script with this run's output after each line `---`. No command runs if the syntax is invalid.
pub(crate) fn generate(runner: &mut Runner<'_>, script: &str) -> io::Result<String> {
    let blocks = syntax::parse(script).map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?;
    let line_break = if script.contains("\r\n") { "\r\n" } else { "\n" };
    let mut texts = Vec::new();
    for block in blocks {
        let mut text = block.source.to_owned();
        if !block.commands.is_empty() {
            let mut output = String::new();
            for command in &block.commands {
                output +=
                    &format_command(command, run(runner, command).map_err(io::Error::other)?, line_break);
            }
            text += &format!("---{line_break}{}", format_block(output));
        }
        texts.push(text);
    }
    Ok(texts.join(line_break))
}

/// Runs a command. The output of a command that must fail is its error or its panic message.
fn run(runner: &mut Runner<'_>, command: &Command) -> Result<String, CommandError> {
    let (name, line) = (command.name.clone(), command.line);
    let mut execute = || runner.execute(&command.name, &command.arguments);
    if !command.must_fail {
        return execute().map_err(|error| CommandError::Failed { name, line, reason: error.to_string() });
    }
    match catch_unwind(AssertUnwindSafe(execute)) {
        Ok(Ok(output)) => Err(CommandError::Succeeded { name, line, output }),
        Ok(Err(error)) => Ok(format!("Error: {error}")),
        Err(panic) => {
            let message = panic.downcast_ref::<String>().map(String::as_str);
            match message.or_else(|| panic.downcast_ref::<&str>().copied()) {
                Some(message) => Ok(format!("Panic: {message}")),
                None => resume_unwind(panic),
            }
        }
    }
}

/// A command's output as whole lines, each with the command's prefix.
fn format_command(command: &Command, mut output: String, line_break: &str) -> String {
    if command.is_silent || output.is_empty() {
        return String::new();
    }
    if !output.ends_with('\n') {
        output += line_break;
    }
    match &command.prefix {
        Some(prefix) => prefix_lines(&format!("{prefix}: "), &output),
        None => output,
    }
}

/// A block's output without empty lines, because an empty line ends the block when the script is parsed again.
fn format_block(output: String) -> String {
    if output.is_empty() {
        "ok\n".to_owned()
    } else if output.lines().any(str::is_empty) {
        prefix_lines("> ", &output)
    } else {
        output
    }
}

fn prefix_lines(prefix: &str, text: &str) -> String {
    text.split_inclusive('\n').flat_map(|line| [prefix, line]).collect()
}
