//! The facts about a setup that decide how its runs are planned.

use super::Testbed;
use harness::spec::CommandSpec;

/// What a setup declares.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SetupSummary {
    /// Whether it has clients.
    pub has_clients: bool,
    /// Whether it has properties.
    pub has_properties: bool,
    /// Whether a property must hold after the faults heal.
    pub waits_for_healing: bool,
    /// Whether its programs were written for a real kernel.
    pub expects_linux: bool,
    /// Whether tokio runs its programs.
    pub on_tokio: bool,
    /// The command of its nodes, if they run no program.
    pub command: Option<CommandSpec>,
}

impl SetupSummary {
    /// Calls a setup with these options.
    pub fn of(setup: &dyn Fn(&mut Testbed), options: &serde_json::Value) -> Self {
        let bed = Testbed::set_up(setup, options);
        Self {
            has_clients: bed.clients.is_some(),
            has_properties: !bed.properties.is_empty(),
            waits_for_healing: bed.properties.iter().any(|property| property.waits_for_healing()),
            expects_linux: bed.on_tokio || bed.command.is_some(),
            on_tokio: bed.on_tokio,
            command: bed.command,
        }
    }
}
