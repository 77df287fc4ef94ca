//! The probes of files.

use std::io::{self, SeekFrom};
use std::path::{Path, PathBuf};

#[allow(
    clippy::allow_attributes,
    unused_imports,
    reason = "only tokio's files lack these methods of their own"
)]
use tokio::io::AsyncReadExt as _;
use tokio::io::{AsyncSeekExt as _, AsyncWriteExt as _, BufWriter};

use super::super::fs::{self, File, OpenOptions};
use super::{Results, probe};

/// Writes a file of three bytes.
async fn filled(path: PathBuf) -> io::Result<PathBuf> {
    fs::write(&path, "123").await.map(|()| path)
}

/// Creates a folder with such a file.
async fn populated(folder: PathBuf) -> io::Result<PathBuf> {
    fs::create_dir(&folder).await?;
    filled(folder.join("file")).await.map(|_| folder)
}

pub(super) async fn probe_files(results: &mut Results, folder: &Path) {
    let at = |name: &str| folder.join(name);
    probe(results, "read a missing file", async { fs::read(at("missing")).await }).await;
    probe(results, "the error number of a missing file", async {
        Ok(fs::read(at("missing")).await.map_err(|error| error.raw_os_error()))
    })
    .await;
    probe(results, "write into a missing folder", async { fs::write(at("missing/file"), "").await }).await;
    probe(results, "create a new file twice", async {
        File::create_new(at("new")).await?;
        File::create_new(at("new")).await.map(drop)
    })
    .await;
    probe(results, "write to a file that is open to be read", async {
        let mut file = File::open(filled(at("readable")).await?).await?;
        file.write_all(b"a").await?;
        file.flush().await
    })
    .await;
    probe(results, "read a file that is open to be written", async {
        File::create(at("writable")).await?.read(&mut [0]).await
    })
    .await;
    probe(results, "append after a seek", async {
        let mut file = OpenOptions::new().append(true).open(filled(at("log")).await?).await?;
        file.seek(SeekFrom::Start(0)).await?;
        file.write_all(b"4").await?;
        file.flush().await?;
        Ok((fs::read_to_string(at("log")).await?, file.stream_position().await?))
    })
    .await;
    probe(results, "write beyond the end", async {
        let mut file = File::create(at("sparse")).await?;
        file.seek(SeekFrom::Start(2)).await?;
        file.write_all(b"a").await?;
        file.flush().await?;
        fs::read(at("sparse")).await
    })
    .await;
    probe(results, "seek before the start", async {
        File::create(at("short")).await?.seek(SeekFrom::Current(-1)).await
    })
    .await;
    probe(results, "read a removed file", async {
        let (mut file, mut text) = (File::open(filled(at("removed")).await?).await?, String::new());
        fs::remove_file(at("removed")).await?;
        file.read_to_string(&mut text).await?;
        Ok(text)
    })
    .await;
    probe(results, "a clone shares the position", async {
        let mut file = File::open(filled(at("shared")).await?).await?;
        let mut clone = file.try_clone().await?;
        file.read_exact(&mut [0]).await?;
        clone.stream_position().await
    })
    .await;
    probe(results, "rename a folder", async {
        fs::rename(populated(at("old")).await?, at("renamed")).await?;
        fs::read_to_string(at("renamed/file")).await
    })
    .await;
    probe(results, "rename a folder over an empty one", async {
        fs::create_dir(at("empty")).await?;
        fs::rename(populated(at("source")).await?, at("empty")).await
    })
    .await;
    probe(results, "rename a file over a folder", async {
        fs::rename(filled(at("mover")).await?, populated(at("target")).await?).await
    })
    .await;
    probe(results, "remove a folder that has a file", async {
        fs::remove_dir(populated(at("full")).await?).await
    })
    .await;
    probe(results, "remove a folder as a file", async {
        fs::remove_file(populated(at("kept")).await?).await
    })
    .await;
    probe(results, "read a folder as a file", async { fs::read(populated(at("unreadable")).await?).await })
        .await;
    probe(results, "use a file as a folder", async {
        fs::read(filled(at("leaf")).await?.join("below")).await
    })
    .await;
    probe(results, "end a file's path with a slash", async {
        fs::read(filled(at("slash")).await?.join("")).await
    })
    .await;
    probe(results, "the path of a listed file", async {
        let listed = populated(at("./listed")).await?;
        Ok(fs::read_dir(&listed)
            .await?
            .next_entry()
            .await?
            .map(|entry| entry.path().into_os_string() == listed.join("file").into_os_string()))
    })
    .await;
    probe(results, "list a file", async { fs::read_dir(filled(at("unlisted")).await?).await.map(drop) })
        .await;
    probe(results, "sync the working folder", async { File::open(".").await?.sync_all().await }).await;
    probe(results, "open an empty path", async { File::open("").await.map(drop) }).await;
    probe(results, "create a file without writing", async {
        OpenOptions::new().read(true).create(true).truncate(false).open(at("never")).await.map(drop)
    })
    .await;
    probe(results, "use a name of 300 bytes", async { fs::write(at(&"n".repeat(300)), "").await }).await;
    probe(results, "look for `/tmp`", async { fs::try_exists("/tmp").await }).await;
    probe(results, "copy through a buffer", async {
        let mut to = BufWriter::new(File::create(at("copy")).await?);
        let copied = tokio::io::copy(&mut File::open(filled(at("original")).await?).await?, &mut to).await?;
        to.shutdown().await?;
        Ok((copied, fs::metadata(at("copy")).await?.len()))
    })
    .await;
}
