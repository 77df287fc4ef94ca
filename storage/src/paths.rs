//! Names of a store's files, and making them durable.

use contract::{Bug, Bugs, DirLock, EngineError, File, Fs, FsError, OpenMode};

/// Parses a name of at least ten digits and `suffix`. Returns `None` for any other name.
pub(crate) fn numbered(name: &str, suffix: &str) -> Option<u64> {
    let digits = name.strip_suffix(suffix)?;
    let ours = digits.len() >= 10 && digits.bytes().all(|byte| byte.is_ascii_digit());
    if ours { digits.parse().ok() } else { None }
}

/// Refuses a folder with files that are not this engine's: another engine's store must not look like an
/// empty one.
fn refuse_others(dir: &str, names: &[String], is_ours: impl Fn(&str) -> bool) -> Result<(), EngineError> {
    match names.iter().find(|name| !is_ours(name)) {
        Some(name) => {
            let what = "is no file of this engine";
            Err(EngineError::Corrupt { file: format!("{dir}/{name}").into(), offset: 0, what })
        }
        None => Ok(()),
    }
}

/// The suffix of a temporary file that will replace another.
pub(crate) const NEW: &str = ".new";

/// The folder that a path is in.
fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(parent, _)| parent)
}

/// Creates a folder, and those above it, so that their names outlive a power loss.
pub(crate) async fn create_dir_durably<F: Fs>(fs: &F, dir: &str) -> Result<(), FsError> {
    fs.create_dir(dir).await?;
    let mut dir = dir;
    while !dir.is_empty() {
        dir = parent(dir);
        fs.sync_dir(dir).await?;
    }
    Ok(())
}

/// Creates the folder of an engine's store if it is missing, and locks it by a file of the name `lock`. Returns
/// the names of the store's files, too.
pub(crate) async fn open_folder<F: Fs>(
    fs: &F,
    dir: &str,
    lock: &str,
    bugs: Bugs,
    is_ours: impl Fn(&str) -> bool,
) -> Result<(DirLock, Vec<String>), EngineError> {
    assert!(
        is_ours(lock),
        "the lock file's name must match the engine's file names, so that older releases still open the store"
    );
    create_dir_durably(fs, dir).await?;
    // Check that the folder belongs to this engine before creating the lock file. Another engine would refuse to open
    // its own store if it found this engine's lock file there.
    refuse_others(dir, &fs.list(dir).await?, &is_ours)?;
    let (held, names) = self::lock(fs, dir, lock, bugs).await?;
    refuse_others(dir, &names, is_ours)?;
    Ok((held, names))
}

/// Locks a store's folder with `file`, then lists the other files. The order matters: another process may write until
/// the lock is held.
pub(crate) async fn lock<F: Fs>(
    fs: &F,
    dir: &str,
    file: &str,
    bugs: Bugs,
) -> Result<(DirLock, Vec<String>), FsError> {
    if bugs.has(Bug::StoreNotLocked) {
        return Ok((DirLock::none(), fs.list(dir).await?));
    }
    let held = fs.lock(dir, file).await?;
    let mut names = fs.list(dir).await?;
    names.retain(|name| name != file);
    Ok((held, names))
}

/// Makes a file's content durable by writing a copy and renaming it over the file. A flush is not enough. Pages whose
/// flush failed are marked clean, so readers see them but no later flush writes them (Rebello et al., ATC'20).
pub(crate) async fn rewrite<F: Fs>(fs: &F, path: &str, content: &[u8]) -> Result<F::File, FsError> {
    assert!(
        !content.is_empty() && !path.ends_with(NEW),
        "a file rewrite must have non-empty content and must not target a temporary file"
    );
    let fresh = format!("{path}{NEW}");
    let file = fs.create_temporary(&fresh).await?;
    file.write_at(0, content.to_vec()).await.0?;
    file.sync_data().await?;
    fs.rename(&fresh, path).await?;
    fs.sync_dir(parent(path)).await?;
    Ok(file)
}

/// Hard-links an immutable file to an unused name, or copies it if links are unsupported. The new name is not yet
/// durable.
pub(crate) async fn link_or_copy<F: Fs>(fs: &F, from: &str, to: &str) -> Result<(), FsError> {
    match fs.link(from, to).await {
        // If hard-linking failed, fall back to a copy, unless the target exists: the copy would overwrite it.
        Err(FsError::Io { .. }) if !fs.exists(to).await? => {
            let source = fs.open(from, OpenMode::Existing).await?;
            copy(fs, &source, to).await
        }
        linked => linked,
    }
}

async fn copy<F: Fs>(fs: &F, source: &F::File, to: &str) -> Result<(), FsError> {
    const CHUNK_BYTES: usize = 1 << 20;
    let target = fs.open(to, OpenMode::Truncate).await?;
    let (mut at, mut buffer) = (0, vec![0; CHUNK_BYTES]);
    loop {
        let (read, mut bytes) = source.read_at(at, buffer).await;
        let read = read?;
        if read == 0 {
            return target.sync_data().await;
        }
        assert!(read <= bytes.len(), "a read reported more bytes than its buffer holds");
        bytes.truncate(read);
        let (written, mut bytes) = target.write_at(at, bytes).await;
        written?;
        at += read as u64;
        bytes.resize(CHUNK_BYTES, 0);
        buffer = bytes;
    }
}
