//! The protocols that scripts can drive: all in the table of [`protocols::any`].

use protocols::any::{ProtocolKind, TimerCommand};

/// A protocol as scripts see it.
#[derive(Debug)]
pub struct Protocol {
    /// Its name.
    pub name: &'static str,
    pub(crate) kind: ProtocolKind,
}

/// The protocols that scripts can drive.
pub const PROTOCOLS: &[Protocol] = &{
    // Constants cannot use iterators, so this fills an array and then overwrites each element.
    let mut protocols = [const { Protocol::of(ProtocolKind::ALL[0]) }; ProtocolKind::ALL.len()];
    let mut index = 0;
    while index < protocols.len() {
        protocols[index] = Protocol::of(ProtocolKind::ALL[index]);
        index += 1;
    }
    protocols
};

impl Protocol {
    const fn of(kind: ProtocolKind) -> Self {
        Self { name: kind.name(), kind }
    }

    /// Looks up a protocol by name.
    pub fn named(name: &str) -> Option<&'static Self> {
        PROTOCOLS.iter().find(|protocol| protocol.name == name)
    }

    pub(crate) fn timer_command(&self, name: &str) -> Result<TimerCommand, String> {
        let commands = self.kind.timer_commands();
        commands.iter().copied().find(|command| command.name == name).ok_or_else(|| {
            let names: Vec<&str> = commands.iter().map(|command| command.name).collect();
            format!("there is no such command, nor such a timer of {} ({})", self.name, names.join(", "))
        })
    }
}
