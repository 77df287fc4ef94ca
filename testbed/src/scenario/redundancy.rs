//! The key `check.redundancy`.

use super::decode::{Decode, TomlValue};
use super::diagnostic::ProblemList;
use super::scalar::Proportion;
use super::sections::File;
use crate::spec::CommandSpec;

/// All runs, none or a share of them.
#[derive(Clone, Copy, Debug, schemars::JsonSchema)]
#[schemars(untagged)]
pub(crate) enum ShareOfRuns {
    All(bool),
    Some(#[schemars(with = "f64", range(min = 0, max = 1))] Proportion),
}

impl ShareOfRuns {
    pub(crate) fn share(self) -> f64 {
        match self {
            Self::All(is_on) => f64::from(u8::from(is_on)),
            Self::Some(Proportion(share)) => share,
        }
    }
}

impl Decode for ShareOfRuns {
    fn decode(node: &TomlValue<'_>, problems: &mut ProblemList) -> Option<Self> {
        match node.get_ref().as_bool() {
            Some(is_on) => Some(Self::All(is_on)),
            None => Proportion::decode(node, problems).map(Self::Some),
        }
    }
}

/// Refuses a check that no run could make.
pub(super) fn check(file: &File, commands: Option<&CommandSpec>, problems: &mut ProblemList) {
    let given = &file.check.redundancy;
    if given.value.share() == 0.0 {
        return;
    }
    let keeps_faults = file.check.liveness.as_ref().is_some_and(|it| it.value.core.text == "majority");
    let (message, help) = match commands {
        None => ("this applies only to Linux programs", "for a protocol, set `check.liveness.catch-up`"),
        Some(_) if keeps_faults => ("some replicas keep their faults", "leave out `check.liveness.core`"),
        Some(commands)
            if file.cluster.client.is_none()
                && commands.test.as_ref().is_none_or(|it| it.progress.is_none()) =>
        {
            ("nothing would show progress", "add `test.progress`, a command that makes one write")
        }
        Some(_) => return,
    };
    problems.add_with_help::<()>(given.span.clone(), message, help);
}
