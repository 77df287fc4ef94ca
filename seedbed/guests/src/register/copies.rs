//! One server's copy of each key. A copy is durable before it becomes visible.

use std::collections::BTreeMap;
use std::io;

use seedbed::fs::{self, File};
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;

/// A value and its version. Versions are ordered by a counter, then by a random number that the writer drew.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Copy {
    pub version: (u64, u64),
    pub value: Vec<u8>,
}

impl Copy {
    pub fn encode(&self) -> Vec<u8> {
        postcard::to_stdvec(self).expect("encoding into a Vec cannot fail")
    }

    pub fn decode(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes).ok()
    }
}

/// The copies by key, each in its own file.
pub struct Copies(Mutex<BTreeMap<String, Copy>>);

impl Copies {
    pub async fn open() -> io::Result<Self> {
        fs::create_dir_all("copies").await?;
        File::open("/").await?.sync_all().await?;
        let mut copies = BTreeMap::new();
        let mut names = fs::read_dir("copies").await?;
        while let Some(name) = names.next_entry().await? {
            let copy = Copy::decode(&fs::read(name.path()).await?).ok_or(io::ErrorKind::InvalidData)?;
            copies.insert(name.file_name().into_string().map_err(|_| io::ErrorKind::InvalidData)?, copy);
        }
        Ok(Self(Mutex::new(copies)))
    }

    /// Returns the copy of a key. An unwritten key has the lowest version.
    pub async fn get(&self, key: &str) -> Copy {
        self.0.lock().await.get(key).cloned().unwrap_or_default()
    }

    /// Stores a copy if it is newer than the current one.
    pub async fn keep(&self, key: &str, copy: Copy) -> io::Result<()> {
        let mut copies = self.0.lock().await;
        if copies.get(key).is_some_and(|known| known.version >= copy.version) {
            return Ok(());
        }
        let mut file = File::create("new").await?;
        file.write_all(&copy.encode()).await?;
        file.sync_data().await?;
        fs::rename("new", format!("copies/{key}")).await?;
        File::open("copies").await?.sync_all().await?;
        copies.insert(key.to_owned(), copy);
        Ok(())
    }
}
