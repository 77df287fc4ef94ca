//! Builds the lines of a trace. All share one buffer, and lines of one moment share the text of their time.

use std::fmt::{self, Write as _};

use contract::Time;

/// Where a trace goes, line by line.
pub(crate) type TraceSink = Box<dyn FnMut(&str)>;

/// The second field of the line of a task's turn.
pub(crate) const TASK_VERB: &str = "run";

/// The task whose turn a line of a trace records, such as `n2 task 1`.
///
/// The format of traces is frozen, because replays store their hashes. A line has a time, a verb and the rest.
pub fn traced_task(line: &str) -> Option<&str> {
    let mut fields = line.splitn(3, ' ').skip(1);
    if fields.next()? == TASK_VERB { fields.next() } else { None }
}

pub(crate) struct TraceWriter {
    sink: TraceSink,
    line: String,
    /// The time with which `line` begins, and the length of its text.
    prefix: Option<(Time, usize)>,
}

impl TraceWriter {
    pub(crate) fn new(sink: TraceSink) -> Self {
        Self { sink, line: String::new(), prefix: None }
    }

    /// Passes on a line with the time, and then whatever `text` appends.
    #[cold]
    #[inline(never)]
    pub(crate) fn write(&mut self, now: Time, text: impl FnOnce(&mut String) -> fmt::Result) {
        self.begin(now)
            .and_then(|()| text(&mut self.line))
            .expect("a Display implementation should not fail");
        (self.sink)(&self.line);
    }

    fn begin(&mut self, now: Time) -> fmt::Result {
        match self.prefix {
            Some((time, len)) if time == now => self.line.truncate(len),
            _ => {
                self.line.clear();
                write!(self.line, "{now} ")?;
                self.prefix = Some((now, self.line.len()));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::rc::Rc;

    use contract::kv::Ret;
    use contract::{Env as _, NodeId, Time};

    use crate::{World, WorldConfig};

    #[test]
    fn limited_trace_keeps_notes_and_each_message_once() {
        for (is_limited, expected) in [(false, "send note deliver control"), (true, "send note")] {
            let world = World::new(&WorldConfig { nodes: 2, ..WorldConfig::default() });
            let verbs = Rc::new(RefCell::new(Vec::new()));
            let kept = Rc::clone(&verbs);
            world.set_trace(Box::new(move |line| {
                kept.borrow_mut().extend(line.split(' ').nth(1).map(str::to_owned))
            }));
            if is_limited {
                world.trace_only_content();
            }
            world.env(NodeId(1)).send(NodeId(2).into(), Ret::Done);
            world.note(&[], || "text".to_owned());
            world.schedule(Time::ZERO, 0);
            while world.next(Time::FAR).is_some() {}
            assert_eq!(verbs.borrow().join(" "), expected);
        }
    }
}
