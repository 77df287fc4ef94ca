//! Several versions of one program in a cluster. All nodes start with the first. An upgrade moves a node to the next
//! version. After the last it returns to the first, which is a downgrade.

use std::future::Future;

use contract::NodeId;
use program::Node;

use super::{Ended, ServerProgram, Testbed, boxed};

/// A version's name and setup.
pub type Named<'a> = (&'a str, &'a dyn Fn(&mut Testbed));

/// The versions, and which one each node runs.
pub(super) struct ServerVersions {
    all: Vec<(String, ServerProgram)>,
    /// The index of each node's version.
    of: Vec<usize>,
}

/// How many versions of their program the nodes can run, given its options.
pub fn count_versions(setup: &dyn Fn(&mut Testbed), options: &serde_json::Value) -> usize {
    1 + Testbed::set_up(setup, options).later.len()
}

impl Testbed {
    /// Adds a later version of the program given to [`Testbed::servers`]. Swarms then upgrade and downgrade nodes: a
    /// node stops, and restarts with another version on the same data.
    pub fn servers_of<T: Ended, F: Future<Output = T> + 'static>(
        &mut self,
        version: &str,
        program: impl Fn(Node) -> F + 'static,
    ) {
        self.later.push((version.to_owned(), boxed(program)));
    }

    /// Sets the versions of nodes that run commands, each with its name.
    pub fn supervised<F: Future<Output = Result<(), String>> + 'static>(
        &mut self,
        versions: impl Iterator<Item = (String, impl Fn(Node) -> F + 'static)>,
        supervisor: std::rc::Rc<dyn super::Supervisor>,
    ) {
        self.later = versions.map(|(name, program)| (name, boxed(program))).collect();
        let (name, servers) = self.later.remove(0);
        (self.first, self.servers, self.supervisor) = (name, Some(servers), Some(supervisor));
    }

    /// Versions of one program, each with a setup of its own. The clients are those of the first.
    pub fn versions(&mut self, setups: &[Named<'_>]) {
        let mut all = Vec::new();
        // Each setup function overwrites the client program. Run them in reverse, so that the first version's client
        // program is the one that remains.
        for (name, setup) in setups.iter().rev() {
            setup(self);
            all.push((
                (*name).to_owned(),
                self.servers.take().expect("each version's setup must call `bed.servers(…)`"),
            ));
        }
        let (name, servers) = all.pop().expect("`bed.versions(…)` needs at least one version");
        (self.first, self.servers) = (name, Some(servers));
        all.reverse();
        self.later = all;
    }
}

impl ServerVersions {
    pub(super) fn new(
        first: (String, ServerProgram),
        later: Vec<(String, ServerProgram)>,
        nodes: u16,
    ) -> Self {
        let all = [first].into_iter().chain(later).collect();
        Self { all, of: vec![0; usize::from(nodes)] }
    }

    pub(super) fn program(&self, node: NodeId) -> &ServerProgram {
        &self.all[self.of[node.slot()]].1
    }

    /// The name of a node's version, if there are several.
    pub(super) fn name(&self, node: NodeId) -> Option<&str> {
        (self.all.len() > 1).then(|| self.all[self.of[node.slot()]].0.as_str())
    }

    /// Moves a node to the next version, if there are several, from its next start on.
    pub(super) fn upgrade(&mut self, node: NodeId) -> Option<&str> {
        let of = &mut self.of[node.slot()];
        *of = (*of + 1) % self.all.len();
        self.name(node)
    }
}
