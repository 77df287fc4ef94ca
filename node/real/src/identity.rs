//! The file `NODE`: which node of which cluster a folder belongs to. `docs/wire.md` lists its fields.
//!
//! A node that lost its folder has forgotten its votes, and must not come back. So each folder has a random id, and each
//! node records the ids of its peers before it exchanges messages with them.

use std::collections::BTreeMap;
use std::path::Path;

use contract::{File, Fs, FsError, NodeId, OpenMode};
use serde::{Deserialize, Serialize};
use storage::StdFs;

use crate::config::Config;
use crate::error::ServerError;

pub(crate) const NAME: &str = "NODE";
const DRAFT: &str = "NODE.new";
/// The lock file that [`node::Server`] holds too.
const LOCK: &str = "LOCK";
const FORMAT: u32 = 1;
const BYTES_MAX: usize = 64 << 10;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct NodeIdentity {
    format: u32,
    pub(crate) cluster: String,
    pub(crate) node: NodeId,
    pub(crate) nodes: u16,
    pub(crate) protocol: String,
    pub(crate) engine: String,
    /// How often the node has started.
    pub(crate) starts: u64,
    /// The folder id of this node, and of each peer that it has met.
    pub(crate) folders: BTreeMap<NodeId, String>,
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
            starts: 0,
            folders: [(node, format!("{:016x}", fastrand::u64(..)))].into(),
        }
    }

    /// Reads or creates the file, and counts this start durably. If `accept` fails, nothing is written.
    pub(crate) async fn start<T>(
        fs: &StdFs,
        config: &Config,
        me: NodeId,
        accept: impl Fn(&Self) -> Result<T, ServerError>,
    ) -> Result<(Self, T), ServerError> {
        let failed = || ServerError::storage::<FsError>(&config.data);
        let find = async || {
            let found = Self::read(fs, &config.data).await?;
            let identity = found.unwrap_or_else(|| Self::new(config, me));
            identity.check(config, me)?;
            accept(&identity).map(|accepted| (identity, accepted))
        };
        // Validate the data folder before locking it, so that no lock file is left in a folder that we reject. Validate
        // it again under the lock, in case it changed in between.
        find().await?;
        crate::disk::create_folder(&config.data).await.map_err(failed())?;
        let _lock = fs.lock("", LOCK).await.map_err(failed())?;
        let (mut identity, accepted) = find().await?;
        identity.starts += 1;
        identity.write(fs).await.map_err(failed())?;
        Ok((identity, accepted))
    }

    async fn read(fs: &StdFs, folder: &Path) -> Result<Option<Self>, ServerError> {
        let foreign = |why, help| Err(ServerError::Foreign { folder: folder.to_owned(), why, help });
        let names = match fs.list("").await {
            Err(FsError::NotFound { .. }) => return Ok(None),
            listed => listed.map_err(ServerError::storage(folder))?,
        };
        if !names.iter().any(|name| name == NAME) {
            return match names.iter().find(|name| ![LOCK, DRAFT, "lost+found"].contains(&name.as_str())) {
                Some(name) => foreign(
                    format!("it holds {name:?}, but no file {NAME}"),
                    "give an empty folder, or that of a server",
                ),
                None => Ok(None),
            };
        }
        let bytes = async { storage::read_at(&fs.open(NAME, OpenMode::Existing).await?, 0, BYTES_MAX).await };
        let bytes = bytes.await.map_err(ServerError::storage(folder))?;
        let format = serde_json::from_slice::<serde_json::Value>(&bytes).ok();
        match (format.and_then(|file| file["format"].as_u64()), serde_json::from_slice::<Self>(&bytes)) {
            (Some(format), _) if format != u64::from(FORMAT) => {
                foreign(format!("{NAME} has format {format}"), "start it with the build that wrote it")
            }
            (_, Ok(identity)) if identity.folders.contains_key(&identity.node) => Ok(Some(identity)),
            (_, read) => {
                let why = read.map_or_else(|error| error.to_string(), |_| "it lacks its own id".to_owned());
                foreign(format!("{NAME} is damaged: {why}"), "repair that file; a peer's shows its form")
            }
        }
    }

    fn check(&self, config: &Config, me: NodeId) -> Result<(), ServerError> {
        let settings = [
            ("number of nodes", self.nodes.to_string(), Some(config.nodes().len().to_string())),
            ("node", self.node.to_string(), Some(me.to_string())),
            ("cluster id", self.cluster.clone(), config.cluster.clone()),
            ("protocol", self.protocol.clone(), config.protocol.clone()),
            ("engine", self.engine.clone(), config.engine.clone()),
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
        let file = fs.open(DRAFT, OpenMode::Truncate).await?;
        file.write_at(0, text.into_bytes()).await.0?;
        file.sync_data().await?;
        fs.rename(DRAFT, NAME).await?;
        fs.sync_dir("").await
    }
}
