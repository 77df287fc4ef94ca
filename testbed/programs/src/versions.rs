//! Several versions of one program in a cluster. All nodes start with the first. An upgrade moves a node to the next
//! version. After the last it returns to the first, which is a downgrade.

use std::cell::Cell;
use std::future::Future;

use contract::NodeId;
use harness::nemesis::Upgrades;
use program::Node;

use super::{Ended, ServerProgram, Testbed, boxed};

/// A version's name and setup.
pub type Named<'a> = (&'a str, &'a dyn Fn(&mut Testbed));

/// The versions, and which one each node runs.
pub(super) struct ServerVersions {
    all: Vec<(String, ServerProgram)>,
    /// The index of each node's version.
    of: Vec<Cell<usize>>,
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

    /// Sets all versions of the nodes' program, each with its name.
    ///
    /// # Panics
    /// If there is none.
    pub fn server_versions<T: Ended, F: Future<Output = T> + 'static>(
        &mut self,
        versions: impl Iterator<Item = (String, impl Fn(Node) -> F + 'static)>,
    ) {
        self.set_versions(versions.map(|(name, program)| (name, boxed(program))).collect());
    }

    fn set_versions(&mut self, mut all: Vec<(String, ServerProgram)>) {
        assert!(!all.is_empty(), "`bed.versions(…)` needs at least one version");
        let (name, servers) = all.remove(0);
        self.first = name;
        self.servers = Some(servers);
        self.later = all;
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
        all.reverse();
        self.set_versions(all);
    }
}

impl ServerVersions {
    pub(super) fn new(
        first: (String, ServerProgram),
        later: Vec<(String, ServerProgram)>,
        nodes: u16,
    ) -> Self {
        let all = [first].into_iter().chain(later).collect();
        Self { all, of: vec![Cell::new(0); usize::from(nodes)] }
    }

    pub(super) fn program(&self, node: NodeId) -> &ServerProgram {
        &self.all[self.of[node.slot()].get()].1
    }

    /// The name of a node's version, if there are several.
    pub(super) fn name(&self, node: NodeId) -> Option<&str> {
        (self.all.len() > 1).then(|| self.all[self.of[node.slot()].get()].0.as_str())
    }
}

impl Upgrades for ServerVersions {
    fn upgrade(&self, node: NodeId) -> Option<String> {
        self.of[node.slot()].update(|version| (version + 1) % self.all.len());
        self.name(node).map(str::to_owned)
    }
}
