//! Bundles that are whole, damaged or hostile.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::{fs, io};

use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::json;
use sha2::{Digest as _, Sha256};
use tempfile::TempDir;

use crate::archive::{INDEX_NAME, REPLAY_NAME, header};
use crate::{Bundle, BundleError, Host};

type Outcome = Result<(), Box<dyn std::error::Error>>;

struct Folder(TempDir);

impl Folder {
    fn new() -> io::Result<Self> {
        let this = Self(TempDir::new_in(std::env::temp_dir().canonicalize()?)?);
        fs::create_dir_all(this.path("host/lib"))?;
        fs::write(this.path("host/lib/read"), "content")?;
        fs::write(this.path("host/lib").join(OsStr::from_bytes(b"\xff")), "")?;
        symlink("../host/lib", this.path("host/link"))?;
        symlink("loop", this.path("host/loop"))?;
        Ok(this)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Asks each kind of question.
    fn answers(&self, host: &Host) -> String {
        let read = |name| io::read_to_string(host.open(&host.resolve(&self.path(name))?)?);
        let files = ["host/link/read", "host/missing", "host/loop", "host/lib/read/below"].map(read);
        format!(
            "{files:?} {:?} {:?}",
            host.list(&self.path("host/lib")),
            host.follow(&self.path("host/link/read"))
        )
    }

    fn pack(&self) -> Result<Vec<u8>, BundleError> {
        let host = Host::recording();
        self.answers(&host);
        let mut bytes = Vec::new();
        host.pack("the replay", &mut bytes).map(|()| bytes)
    }

    fn unpack(&self, bytes: &[u8]) -> Result<(String, Host), BundleError> {
        fs::write(self.path("bundle"), bytes)?;
        let bundle = Bundle::open(&self.path("bundle"))?;
        Ok((bundle.replay().to_owned(), bundle.unpack(&self.path("cache"))?))
    }
}

/// A bundle whose one file holds `x`, whatever its index says.
fn forged(format: u32, path: &Path, size: u64, sha256: &str) -> io::Result<Vec<u8>> {
    let index = json!({
        "format": format, "working_folder": "/", "search_path": [], "statuses": [], "listings": [],
        "contents": [[path, { "Ok": { "size": size, "sha256": sha256 } }]],
    });
    let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
    for (name, text) in
        [(INDEX_NAME, &*index.to_string()), (REPLAY_NAME, ""), (&format!("files/{sha256}"), "x")]
    {
        archive.append_data(&mut header(text.len() as u64), name, text.as_bytes())?;
    }
    archive.into_inner()?.finish()
}

#[test]
fn bundle_answers_as_its_host_did_and_knows_nothing_else() -> Outcome {
    let folder = Folder::new()?;
    let expected = folder.answers(&Host::default());
    assert!(expected.starts_with(r#"[Ok("content"), Err("#), "{expected}");
    let bytes = folder.pack()?;
    fs::remove_dir_all(folder.path("host/lib"))?;
    fs::write(folder.path("host/missing"), "")?;
    fs::write(folder.path("host/new"), "")?;

    let (_, host) = folder.unpack(&bytes)?;
    assert_eq!(folder.answers(&host), expected);
    assert!(!host.is_file(&folder.path("host/new")));
    assert!(!host.is_file(&folder.path("host/lib/unlisted")));
    assert_eq!(host.misses(), [folder.path("host/new")].into());
    Ok(())
}

#[test]
fn damage_at_any_byte_is_refused_or_harmless() -> Outcome {
    let folder = Folder::new()?;
    let bytes = folder.pack()?;
    for at in 0..bytes.len() {
        assert!(folder.unpack(&bytes[..at]).is_err(), "a bundle that is cut at {at} should be refused");
        let mut flipped = bytes.clone();
        flipped[at] ^= 1 << (at % 8);
        // Some bits of gzip mean nothing.
        if let Ok((replay, host)) = folder.unpack(&flipped) {
            let mut again = Vec::new();
            host.pack(&replay, &mut again)?;
            assert!(again == bytes, "a flip at {at} has changed the bundle unnoticed");
        }
    }
    Ok(())
}

#[test]
fn damaged_cache_is_repaired() -> Outcome {
    let folder = Folder::new()?;
    let bytes = folder.pack()?;
    let cached = folder.unpack(&bytes)?.1.content_path(&folder.path("host/lib/read"))?;
    fs::write(&cached, "CONTENT")?;
    folder.unpack(&bytes)?;
    assert_eq!(fs::read_to_string(cached)?, "content");
    Ok(())
}

#[test]
fn no_name_leaves_the_cache() -> Outcome {
    let folder = Folder::new()?;
    for path in [folder.path("escaped"), "../escaped".into()] {
        let (_, host) = folder.unpack(&forged(1, &path, 1, &format!("{:x}", Sha256::digest("x")))?)?;
        assert_eq!(host.content_path(&path)?.parent(), Some(&*folder.path("cache")));
        assert!(!folder.path("escaped").exists());
    }
    Ok(())
}

#[test]
fn forged_index_is_refused() -> Outcome {
    let folder = Folder::new()?;
    for (format, size, expected) in [
        (2, 1, "has format 2"),
        (1, 5 << 30, "at most 4096 MiB"),
        (1, 0, "wrong size"),
        (1, 1, "its checksum"),
    ] {
        let error = folder.unpack(&forged(format, "/file".as_ref(), size, "0")?).expect_err(expected);
        assert!(error.to_string().contains(expected), "{error}");
    }
    assert_eq!(fs::read_dir(folder.path("cache"))?.count(), 0);
    Ok(())
}

#[test]
fn file_that_changed_after_the_run_is_not_packed() -> Outcome {
    let folder = Folder::new()?;
    let host = Host::recording();
    folder.answers(&host);
    fs::write(folder.path("host/lib/read"), "CONTENT")?;
    assert!(matches!(host.pack("", &mut io::sink()), Err(BundleError::Changed(_))));
    Ok(())
}
