//! The file `NODE`: which node of which cluster a folder belongs to.
//!
//! A node that lost its folder has forgotten its votes, and must not come back. So each folder has a random id, and each
//! node records the ids of its peers before it exchanges messages with them. A [`Lineage`] exposes an older copy of the
//! same folder.
//!
//! The file is a JSON object:
//!
//! | Field | Content |
//! |---|---|
//! | `format` | 2; format 1 has no `lineage`, and is upgraded at startup |
//! | `cluster`, `node`, `nodes`, `protocol`, `engine` | the settings of the first start |
//! | `sharded`, `sql` | true for a sharded store, and for one that holds a SQL database; otherwise absent |
//! | `starts` | how often the node has started |
//! | `folders` | the random id of each node's folder, including this node's |
//! | `directory` | the latest directory, once the members have changed |
//! | `lineage` | the stamps of the last 1 000 starts, each with the journal position at startup |

use std::collections::BTreeMap;
use std::path::Path;

use contract::{Fs, FsError, NodeId};
use node::inventory::{LIST, replace_file};
use node::lineage::{Lineage, Stamp};
use node::{JOURNAL_DIR, ListedFs};
use serde::{Deserialize, Serialize};
use storage::{Journal, StdFs};

use crate::config::Config;
use crate::disk::Disk;
use crate::error::ServerError;
use crate::journal_loss::JournalEnd;
use crate::members::{self, Directory, MemberState, Welcome};
use crate::observer::log_cut;
use crate::peer_stamps::{self, PeerStamps};
use crate::replica::ReplicaSettings;
use crate::{folder, seal};

pub(crate) const NAME: &str = "NODE";
/// The lock file that [`node::Server`] holds too.
pub(crate) const LOCK: &str = "LOCK";
/// Format 1 has no lineage, and its folder has neither `FILES` nor `PEERS`. A start upgrades it.
const FORMAT: u32 = 2;

/// A folder that passed its checks, and has recorded this start.
pub(crate) struct StartedFolder {
    pub(crate) identity: NodeIdentity,
    pub(crate) listed_fs: ListedFs<StdFs>,
    pub(crate) peer_stamps: PeerStamps,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct NodeIdentity {
    format: u32,
    pub(crate) cluster: String,
    pub(crate) node: NodeId,
    pub(crate) nodes: u16,
    pub(crate) protocol: String,
    pub(crate) engine: String,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) sharded: bool,
    /// Whether the sharded store holds a SQL database.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) sql: bool,
    /// How often the node has started.
    pub(crate) starts: u64,
    /// The folder id of this node, and of each peer that it has met.
    pub(crate) folders: BTreeMap<NodeId, String>,
    #[serde(default)]
    pub(crate) lineage: Lineage,
    /// `None` until the members change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) directory: Option<Directory>,
}

/// The servers that a folder knows of. Returns `None` if its cluster's members never changed, or if it is unreadable.
pub fn members_of_folder(folder: &Path) -> Option<Directory> {
    NodeIdentity::read(folder).ok()??.directory
}

impl NodeIdentity {
    /// The identity of a new folder.
    pub(crate) fn new(config: &Config, node: NodeId) -> Self {
        let addresses: Vec<_> = config.nodes().iter().map(ToString::to_string).collect();
        let or = |given: &Option<String>, default: &str| given.clone().unwrap_or_else(|| default.to_owned());
        Self {
            format: FORMAT,
            cluster: or(&config.cluster, &addresses.join(",")),
            node,
            nodes: addresses.len() as u16,
            protocol: or(&config.protocol, "raft"),
            engine: or(&config.engine, "lsm"),
            sharded: config.sharded || config.sql,
            sql: config.sql,
            starts: 0,
            folders: [(node, format!("{:016x}", fastrand::u64(..)))].into(),
            lineage: Lineage::default(),
            directory: None,
        }
    }

    /// The identity of a new folder whose server joins a cluster.
    fn joined(config: &Config, welcome: Welcome) -> Self {
        let Welcome { node, cluster, protocol, sharded, sql, founders, directory } = welcome;
        Self {
            cluster,
            protocol,
            sharded,
            sql,
            nodes: founders,
            directory: Some(directory),
            ..Self::new(config, node)
        }
    }

    /// Whether a build that writes `FILES` and `PEERS` has started on the folder.
    pub(crate) fn is_current(&self) -> bool {
        self.format == FORMAT && self.starts > 0
    }

    /// Reads or creates the file, checks the folder, and records this start durably. If a setting or a check fails,
    /// nothing is written.
    pub(crate) async fn start(
        fs: &StdFs,
        config: &Config,
        me: NodeId,
    ) -> Result<(StartedFolder, ReplicaSettings), ServerError> {
        let accept = |identity: &Self| ReplicaSettings::new(config, identity);
        let root = &config.data;
        let failed = || ServerError::storage::<FsError>(root);
        let mut new = Self::new(config, me);
        if !config.join.is_empty() && Self::read(root)?.is_none() {
            // An id is spent once it is given, so a bad setting or folder must show first.
            accept(&new)?;
            crate::disk::create_folder(root).await.map_err(failed())?;
            new = Self::joined(config, members::join(config).await?);
        }
        let find = || {
            let identity = Self::read(root)?.unwrap_or_else(|| new.clone());
            identity.check(config, me)?;
            accept(&identity).map(|accepted| (identity, accepted))
        };
        // Validate the data folder before locking it, so that no lock file is left in a folder that we reject. Validate
        // it again under the lock, in case it changed in between.
        find()?;
        crate::disk::create_folder(root).await.map_err(failed())?;
        let _lock = fs.lock("", LOCK).await.map_err(failed())?;
        let (mut identity, accepted) = find()?;
        // Recovery deletes what looks like leftovers. So these checks come first, and only read.
        let listed = folder::check(root, identity.is_current(), config.bugs)?;
        let disk = Disk::plain(fs.clone());
        let surveyed = Journal::survey(&disk, JOURNAL_DIR, config.bugs).await;
        let (position, torn) = surveyed.map_err(ServerError::storage(root))?;
        seal::check(root)?;
        let end = JournalEnd { position, torn };
        identity.check_journal(root, &end, accepted.segment_bytes())?;
        end.torn.iter().for_each(log_cut);
        seal::remove(root)?;
        // The new format promises both files, so they must exist before it does.
        let listed_fs = ListedFs::checked(fs.clone(), listed).await.map_err(failed())?;
        let peer_stamps = PeerStamps::open(fs, root, identity.nodes, identity.is_current()).await?;
        (identity.format, identity.starts) = (FORMAT, identity.starts + 1);
        identity.lineage.begin(Stamp::new(identity.starts, fastrand::u32(..), position));
        identity.write(fs).await.map_err(failed())?;
        Ok((StartedFolder { identity, listed_fs, peer_stamps }, accepted))
    }

    fn check_journal(&self, root: &Path, end: &JournalEnd, segment_bytes: u64) -> Result<(), ServerError> {
        let Some(latest_start) = self.lineage.current() else { return Ok(()) };
        let own =
            peer_stamps::read(root, self.nodes)?.ok().and_then(|stamps| *stamps.get(self.node.slot())?);
        end.check_reaches(root, latest_start.position.max(own.map_or(0, |stamp| stamp.position)))?;
        end.check_size(root, segment_bytes, latest_start.position)
    }

    /// `None` for a folder in which no server has started yet.
    pub(crate) fn read(folder: &Path) -> Result<Option<Self>, ServerError> {
        let foreign = |why, help| Err(ServerError::Foreign { folder: folder.to_owned(), why, help });
        let names = folder::names(folder, "")?;
        let Some(bytes) = folder::read(folder, NAME)? else {
            // A first start that was interrupted leaves these files, or their drafts.
            let early = [LOCK, NAME, LIST, peer_stamps::NAME, "lost+found"];
            return match names.iter().filter(|name| !early.contains(&name.trim_end_matches(".new"))).min() {
                Some(name) => foreign(
                    format!("it holds {name:?}, but no file {NAME}"),
                    "give an empty folder, or that of a server",
                ),
                None => Ok(None),
            };
        };
        let format = serde_json::from_slice::<serde_json::Value>(&bytes).ok();
        match (format.and_then(|file| file["format"].as_u64()), serde_json::from_slice::<Self>(&bytes)) {
            (Some(format), _) if !(1..=FORMAT.into()).contains(&format) => {
                foreign(format!("{NAME} has format {format}"), "start it with the build that wrote it")
            }
            (_, Ok(identity))
                if identity.folders.contains_key(&identity.node)
                    && identity.directory.iter().all(Directory::is_valid) =>
            {
                Ok(Some(identity))
            }
            (_, read) => {
                let why = read.map_or_else(|error| error.to_string(), |_| "it lacks an id".to_owned());
                foreign(format!("{NAME} is damaged: {why}"), "repair that file; a peer's shows its form")
            }
        }
    }

    fn check(&self, config: &Config, me: NodeId) -> Result<(), ServerError> {
        if self.directory.as_ref().and_then(|it| it.state(self.node)) == Some(MemberState::Gone) {
            return Err(ServerError::Removed(config.data.clone()));
        }
        // A server that joined has its id and its peers from the cluster.
        let is_listed = self.node.0 <= self.nodes || !config.peers.is_empty();
        let store = |is_sharded| if is_sharded { "sharded" } else { "one group" }.to_owned();
        let content = |is_sql| if is_sql { "SQL tables" } else { "keys and values" }.to_owned();
        if self.sql && !cfg!(feature = "sql") {
            let (why, help) = ("this build has no SQL".to_owned(), "use a build with the feature `sql`");
            return Err(ServerError::Foreign { folder: config.data.clone(), why, help });
        }
        let settings = [
            ("number of nodes", self.nodes.to_string(), is_listed.then(|| config.nodes().len().to_string())),
            ("node", self.node.to_string(), is_listed.then(|| me.to_string())),
            ("cluster id", self.cluster.clone(), config.cluster.clone()),
            ("protocol", self.protocol.clone(), config.protocol.clone()),
            ("engine", self.engine.clone(), config.engine.clone()),
            ("store", store(self.sharded), config.sharded.then(|| store(true))),
            ("content", content(self.sql), config.sql.then(|| content(true))),
        ];
        for (what, found, given) in settings {
            if let Some(given) = given.filter(|given| *given != found) {
                return Err(ServerError::Mismatch { folder: config.data.clone(), what, found, given });
            }
        }
        Ok(())
    }

    /// Replaces the file atomically and durably.
    pub(crate) async fn write(&self, fs: &StdFs) -> Result<(), FsError> {
        let text =
            serde_json::to_string_pretty(self).expect("serializing the identity to JSON cannot fail") + "\n";
        replace_file(fs, NAME, text.into_bytes()).await.map(drop)
    }
}
