//! What a node of Linux programs is doing while its run goes on.

use std::fmt;

/// The state of one node.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeActivity {
    /// The node's name.
    pub node: String,
    /// How far it has come.
    pub stage: NodeStage,
    /// Why its latest probe failed.
    pub complaint: Option<String>,
    /// The last line that it has printed.
    pub last_line: Option<String>,
}

/// How far a node has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum NodeStage {
    /// Its commands `setup` run.
    SetUp,
    /// Its process runs, but has not passed its probes.
    Starting,
    /// It waits for other services, or is down.
    Waiting,
    /// It needs nothing more.
    Running,
}

impl NodeActivity {
    /// A node without a complaint and without output.
    pub fn new(node: String, stage: NodeStage) -> Self {
        Self { node, stage, complaint: None, last_line: None }
    }
}

impl fmt::Display for NodeActivity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let stage = match self.stage {
            NodeStage::SetUp => "runs its set-up",
            NodeStage::Starting => "is not ready",
            NodeStage::Waiting => "has not started",
            NodeStage::Running => "runs",
        };
        write!(f, "{} {stage}", self.node)?;
        if let Some(line) = &self.last_line {
            write!(f, "; it last printed: {line}")?;
        }
        if let Some(complaint) = &self.complaint {
            write!(f, "; its probe says: {complaint}")?;
        }
        Ok(())
    }
}
