//! Finds the errors with a stack in a program's output.
//!
//! The layouts are those that Python 3.11, Node 20, Java 17, .NET 8, Ruby 3, Go 1.19 and Rust 1.95 print.

use std::ops::Range;
use std::sync::LazyLock;

use regex_lite::Regex;

use super::gist::pattern;

/// The frames of an error that evidence shows, in lines.
const FRAME_LINES_MAX: usize = 8;
/// An error's message may fill this many lines before its first frame.
const MESSAGE_LINES_MAX: usize = 12;

/// The first line of an error of Node, Java or .NET.
static EXCEPTION: LazyLock<Regex> = LazyLock::new(|| {
    let introduction = r#"(?:Uncaught |Caused by: |Exception in thread ".*" |Unhandled exception\. )?"#;
    pattern(&format!(r"^\s*{introduction}([\w.$]*(?:Error|Exception|error)\b(?: \[\w+\])?(?::.*| \(.*)?)$"))
});
/// The function in a frame such as `at shop.Cart.pay(Cart.java:3)` or `at async Cart.pay (cart.js:3:5)`.
static FUNCTION: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"^\s+at (?:async |new )?(?:[\w.$]+\.)?([\w$]+)(?: \[as \w+\])? ?\("));

/// An error with its stack.
pub(super) struct Stack {
    /// The error in one line.
    pub(super) message: String,
    /// The innermost function that has a name, and is no part of the runtime.
    pub(super) function: Option<String>,
    /// The places of its innermost calls, without their arguments.
    pub(super) frames: Vec<String>,
    /// The indices of its lines.
    pub(super) span: Range<usize>,
    /// The lines that evidence shows.
    pub(super) lines: Vec<String>,
}

pub(super) fn is_frame(line: &str) -> bool {
    let words = line.trim_start();
    words.len() < line.len()
        && (words.starts_with("at ") || words.starts_with("from ") && words.contains(":in "))
}

/// In the order of their lines.
pub(super) fn all(lines: &[&str]) -> Vec<Stack> {
    let at = |index| {
        let readers = [of_python, of_go, of_rust, of_frames];
        readers.iter().find_map(|read| read(lines, index))
    };
    (0..lines.len()).filter_map(at).collect()
}

fn owned<'a>(lines: impl IntoIterator<Item = &'a &'a str>) -> Vec<String> {
    lines.into_iter().filter(|line| !line.is_empty()).map(|line| (*line).to_owned()).collect()
}

/// Python prints the innermost frame last, and then the error.
fn of_python(lines: &[&str], start: usize) -> Option<Stack> {
    if !lines[start].ends_with("Traceback (most recent call last):") {
        return None;
    }
    let end = (start + 1..lines.len()).find(|index| !lines[*index].starts_with(' '))?;
    let is_marker = |line: &str| line.chars().all(|it| " ^~".contains(it));
    let frames = Vec::from_iter(lines[start + 1..end].iter().filter(|line| !is_marker(line)));
    let innermost = frames.iter().rev().find_map(|line| line.strip_prefix("  File ")?.rsplit_once(", in "));
    let shown = &frames[frames.len().saturating_sub(FRAME_LINES_MAX)..];
    Some(Stack {
        message: lines[end].to_owned(),
        function: innermost.map(|(_, name)| name.to_owned()).filter(|name| !name.starts_with('<')),
        frames: owned(shown.iter().copied().filter(|line| line.starts_with("  File "))),
        span: start..end + 1,
        lines: owned(shown.iter().copied().chain([&lines[end]])),
    })
}

/// Go prints the failing goroutine first. Each frame is a call, and an indented place.
fn of_go(lines: &[&str], start: usize) -> Option<Stack> {
    if !lines[start].starts_with("panic: ") && !lines[start].starts_with("fatal error: ") {
        return None;
    }
    let first =
        1 + (start..lines.len()).take(MESSAGE_LINES_MAX).find(|it| lines[*it].starts_with("goroutine "))?;
    let end = (first..lines.len()).find(|index| lines[*index].is_empty()).unwrap_or(lines.len());
    let is_of_runtime = |call: &str| {
        ["runtime.", "panic(", "testing.", "log.", "go.uber.org/zap"].iter().any(|it| call.starts_with(it))
    };
    let own = Vec::from_iter(lines[first..end].chunks(2).filter(|frame| !is_of_runtime(frame[0])).flatten());
    let function = own.first().and_then(|call| call.rsplit_once('(')?.0.rsplit('.').next());
    Some(Stack {
        message: lines[start].to_owned(),
        function: function.map(str::to_owned),
        frames: owned(own.iter().copied().take(FRAME_LINES_MAX).skip(1).step_by(2)),
        span: start..end,
        lines: owned([&lines[start]].into_iter().chain(own.into_iter().take(FRAME_LINES_MAX))),
    })
}

/// Rust prints the place of a panic, and then its message. The place's file stands for the function.
fn of_rust(lines: &[&str], start: usize) -> Option<Stack> {
    let place = lines[start].split_once(" panicked at ")?.1.strip_suffix(':')?;
    let message = lines.get(start + 1)?;
    Some(Stack {
        message: (*message).to_owned(),
        function: place.split(':').next().and_then(|path| path.rsplit('/').next()).map(str::to_owned),
        frames: vec![place.to_owned()],
        span: start..start + 2,
        lines: owned(&lines[start..start + 2]),
    })
}

/// The other runtimes print the error, and then an indented line for each frame.
fn of_frames(lines: &[&str], first: usize) -> Option<Stack> {
    if !is_frame(lines[first]) {
        return None;
    }
    let before = (0..first).rev().take(MESSAGE_LINES_MAX).take_while(|index| !is_frame(lines[*index]));
    let before = Vec::from_iter(before);
    let exception =
        before.iter().find_map(|index| Some((*index, EXCEPTION.captures(lines[*index])?.get(1)?.as_str())));
    let (start, message) = match exception {
        Some(exception) => exception,
        // A few lines between frames belong to the earlier stack, as Node's `Emitted 'error' event` does.
        None if before.len() < first.min(3) => return None,
        None => before.first().map(|index| (*index, lines[*index].trim_start()))?,
    };
    let end = (first..lines.len()).find(|index| !is_frame(lines[*index])).unwrap_or(lines.len());
    let own = lines[first..end].iter().filter(|line| !line.contains("node:") && !line.contains("java.base/"));
    Some(Stack {
        message: message.to_owned(),
        function: own.clone().find_map(|line| Some(FUNCTION.captures(line)?[1].to_owned())),
        // Node opens the error's fields at the end of its last frame.
        frames: own.take(FRAME_LINES_MAX).map(|line| line.trim_end_matches(" {").to_owned()).collect(),
        span: start..end,
        lines: owned(&lines[start..end.min(first + FRAME_LINES_MAX)]),
    })
}
