//! The entries of a run's schedule. Faults and branches share one list, because their order at equal times matters.

use contract::Time;
use serde::{Deserialize, Serialize};

use crate::spec::plan::{AwaitedCall, Branch, PlannedFault, Trigger};

/// A fault or a branch.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ScheduleEntry {
    /// A fault, or an operator's request.
    Fault(PlannedFault),
    /// A timed fault that then waits for a system call of its target.
    BeforeCall {
        /// The call.
        call: AwaitedCall,
        /// The fault. Its time is the start of the wait.
        fault: PlannedFault,
    },
    /// A timed fault that then waits for a durable step of any replica group. A rare step is as likely as a frequent one.
    AfterStep(PlannedFault),
    /// The run continues with another seed.
    Branch {
        /// Identifies the entry, as [`PlannedFault::id`] does.
        id: u32,
        /// The time and the new seed.
        #[serde(flatten)]
        branch: Branch,
    },
}

impl From<PlannedFault> for ScheduleEntry {
    fn from(fault: PlannedFault) -> Self {
        Self::Fault(fault)
    }
}

impl From<Branch> for ScheduleEntry {
    fn from(branch: Branch) -> Self {
        Self::Branch { id: 0, branch }
    }
}

impl ScheduleEntry {
    /// A fault that may wait for a call.
    pub fn of_fault(fault: PlannedFault, before: Option<AwaitedCall>) -> Self {
        match before {
            Some(call) => Self::BeforeCall { call, fault },
            None => Self::Fault(fault),
        }
    }

    /// The entry's id, which is unique in its schedule.
    pub fn id(&self) -> u32 {
        match self {
            Self::Fault(PlannedFault { id, .. })
            | Self::AfterStep(PlannedFault { id, .. })
            | Self::BeforeCall { fault: PlannedFault { id, .. }, .. }
            | Self::Branch { id, .. } => *id,
        }
    }

    /// Changes the entry's id.
    pub fn set_id(&mut self, new: u32) {
        match self {
            Self::Fault(PlannedFault { id, .. })
            | Self::AfterStep(PlannedFault { id, .. })
            | Self::BeforeCall { fault: PlannedFault { id, .. }, .. }
            | Self::Branch { id, .. } => *id = new,
        }
    }

    /// The entry's time. `None` for a fault that waits for a state.
    pub fn time(&self) -> Option<Time> {
        match self {
            Self::Fault(PlannedFault { trigger: Trigger::At(at), .. })
            | Self::AfterStep(PlannedFault { trigger: Trigger::At(at), .. })
            | Self::BeforeCall { fault: PlannedFault { trigger: Trigger::At(at), .. }, .. }
            | Self::Branch { branch: Branch { at, .. }, .. } => Some(*at),
            Self::Fault(_) | Self::AfterStep(_) | Self::BeforeCall { .. } => None,
        }
    }

    /// The entry's time, for changing it. [`RunSpec::sort_schedule`](super::RunSpec::sort_schedule) must follow.
    pub fn time_mut(&mut self) -> Option<&mut Time> {
        match self {
            Self::Fault(PlannedFault { trigger: Trigger::At(at), .. })
            | Self::AfterStep(PlannedFault { trigger: Trigger::At(at), .. })
            | Self::BeforeCall { fault: PlannedFault { trigger: Trigger::At(at), .. }, .. }
            | Self::Branch { branch: Branch { at, .. }, .. } => Some(at),
            Self::Fault(_) | Self::AfterStep(_) | Self::BeforeCall { .. } => None,
        }
    }

    /// The fault, if the entry is one.
    pub fn fault(&self) -> Option<&PlannedFault> {
        match self {
            Self::Fault(fault) | Self::AfterStep(fault) | Self::BeforeCall { fault, .. } => Some(fault),
            Self::Branch { .. } => None,
        }
    }

    /// The fault for changing it, if the entry is one.
    pub fn fault_mut(&mut self) -> Option<&mut PlannedFault> {
        match self {
            Self::Fault(fault) | Self::AfterStep(fault) | Self::BeforeCall { fault, .. } => Some(fault),
            Self::Branch { .. } => None,
        }
    }

    /// The branch, if the entry is one.
    pub fn branch(&self) -> Option<Branch> {
        if let Self::Branch { branch, .. } = self { Some(*branch) } else { None }
    }
}
