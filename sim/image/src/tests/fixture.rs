//! Builds layers and layouts, and unpacks them in a temporary folder.

use std::collections::BTreeMap;
use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};

use ruzstd::encoding::{CompressionLevel, compress_to_vec};
use serde_json::{Value, json};
use tar::{EntryType, Header};
use tempfile::TempDir;

use crate::{Archive, Digest, Entry, Image, ImageError, Kind, Store};

pub(super) type Outcome<T = ()> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// A tar file without final zero blocks. Unlike `tar::Builder`, it takes any name.
#[derive(Clone, Default)]
pub(super) struct Tar(pub(super) Vec<u8>);

pub(super) fn tar() -> Tar {
    Tar::default()
}

pub(super) fn header(kind: EntryType, path: impl AsRef<[u8]>, size: u64) -> Header {
    let path = path.as_ref();
    let mut header = Header::new_gnu();
    header.as_old_mut().name[..path.len()].copy_from_slice(path);
    header.set_entry_type(kind);
    header.set_size(size);
    header
}

impl Tar {
    pub(super) fn raw(mut self, mut header: Header, data: &[u8]) -> Self {
        header.set_cksum();
        self.0.extend(header.as_bytes());
        self.0.extend(data);
        self.0.resize(self.0.len().next_multiple_of(512), 0);
        self
    }

    pub(super) fn member(self, kind: EntryType, path: impl AsRef<[u8]>, data: impl AsRef<[u8]>) -> Self {
        self.raw(header(kind, path, data.as_ref().len() as u64), data.as_ref())
    }

    pub(super) fn file(self, path: impl AsRef<[u8]>, data: impl AsRef<[u8]>) -> Self {
        self.member(EntryType::Regular, path, data)
    }

    pub(super) fn folder(self, path: &str) -> Self {
        self.member(EntryType::Directory, path, "")
    }

    pub(super) fn link(self, path: &str, target: &str) -> Self {
        self.pax(&[("linkpath", target)]).member(EntryType::Symlink, path, "")
    }

    pub(super) fn hard_link(self, path: &str, target: &str) -> Self {
        let mut header = header(EntryType::Link, path, 0);
        header.set_link_name_literal(target).expect("the target should be short");
        self.raw(header, b"")
    }

    pub(super) fn long_file(self, path: &str) -> Self {
        self.pax(&[("path", path)]).file("short", "")
    }

    pub(super) fn pax(self, records: &[(&str, &str)]) -> Self {
        let record =
            |(key, value): &(&str, &str)| format!("{:07} {key}={value}\n", key.len() + value.len() + 10);
        self.member(EntryType::XHeader, "pax", records.iter().map(record).collect::<String>())
    }
}

pub(super) fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut packed = Vec::new();
    let mut encoder = flate2::read::GzEncoder::new(bytes, flate2::Compression::fast());
    encoder.read_to_end(&mut packed).expect("reading a slice cannot fail");
    packed
}

pub(super) fn zstd(bytes: &[u8]) -> Vec<u8> {
    compress_to_vec(bytes, CompressionLevel::Fastest)
}

pub(super) fn config(layers: &[Tar]) -> Value {
    let digests: Vec<_> = layers.iter().map(|layer| Digest::of(&layer.0)).collect();
    json!({"os": "linux", "architecture": crate::ARCHITECTURE, "rootfs": {"diff_ids": digests}})
}

/// An OCI layout. Its methods return descriptors.
#[derive(Clone, Default)]
pub(super) struct Layout {
    pub(super) files: BTreeMap<String, Vec<u8>>,
    pub(super) index: Vec<Value>,
}

impl Layout {
    /// A layout with the one image `app`.
    pub(super) fn of(layers: &[Tar]) -> Self {
        Self::with(&config(layers), layers)
    }

    pub(super) fn with(config: &Value, layers: &[Tar]) -> Self {
        let mut layout = Self::default();
        let manifest = layout.manifest(config, layers);
        layout.tag("app", manifest);
        layout
    }

    fn blob(&mut self, bytes: Vec<u8>) -> Value {
        let digest = Digest::of(&bytes);
        self.files.insert(digest.blob(), bytes);
        json!({"digest": digest})
    }

    pub(super) fn json(&mut self, document: &Value) -> Value {
        self.blob(document.to_string().into())
    }

    pub(super) fn manifest(&mut self, config: &Value, layers: &[Tar]) -> Value {
        let layers: Vec<_> = layers.iter().map(|layer| self.blob(layer.0.clone())).collect();
        let config = self.json(config);
        self.json(&json!({"config": config, "layers": layers}))
    }

    pub(super) fn tag(&mut self, name: &str, mut descriptor: Value) {
        descriptor["annotations"]["org.opencontainers.image.ref.name"] = name.into();
        self.index.push(descriptor);
    }

    pub(super) fn bytes(&self) -> Vec<u8> {
        let blobs = self.files.iter().fold(tar(), |tar, (name, bytes)| tar.file(name, bytes));
        blobs.file("./index.json", json!({"manifests": self.index}).to_string()).0
    }
}

pub(super) struct Folder(TempDir);

impl Folder {
    pub(super) fn new() -> Self {
        Self(TempDir::new().expect("the temporary folder should be writable"))
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub(super) fn store(&self) -> Store {
        Store::at(&self.path("cache"))
    }

    pub(super) fn archive(&self, bytes: &[u8]) -> Result<Archive, ImageError> {
        fs::write(self.path("images.tar"), bytes).expect("the temporary folder should be writable");
        Archive::open(&self.path("images.tar"))
    }

    pub(super) fn unpack_named(&self, archive: &Archive, name: &str) -> Outcome<Image> {
        let packed = archive.image(name)?.ok_or("the archive lacks the image")?;
        self.store().unpack(&packed)?;
        self.store().verify(packed.digest())?;
        Ok(self.store().open(packed.digest())?.expect("an unpacked image should open"))
    }

    pub(super) fn unpack(&self, archive: &[u8]) -> Outcome<Image> {
        self.unpack_named(&self.archive(archive)?, "app")
    }

    pub(super) fn image(&self, layers: &[Tar]) -> Outcome<Image> {
        self.unpack(&Layout::of(layers).bytes())
    }
}

pub(super) fn entry<'a>(image: &'a Image, path: &str) -> &'a Entry {
    image.entry(path.as_ref()).expect(path)
}

pub(super) fn walk<'a>(image: &'a Image, folder: &Path) -> Vec<(PathBuf, &'a Entry)> {
    let mut entries = Vec::new();
    for (name, entry) in image.list(folder) {
        entries.push((folder.join(&name), entry));
        entries.extend(walk(image, &folder.join(name)));
    }
    entries
}

/// All entries, as `/folder/ /file=content /link>target /fifo|`.
pub(super) fn describe(image: &Image) -> Outcome<String> {
    let mut words = Vec::new();
    for (path, entry) in walk(image, "/".as_ref()) {
        let suffix = match &entry.kind {
            Kind::File => format!("={}", fs::read_to_string(image.content_path(entry).ok_or("no content")?)?),
            Kind::Folder => "/".to_owned(),
            Kind::Link(target) => format!(">{}", target.display()),
            Kind::Fifo => "|".to_owned(),
        };
        words.push(format!("{}{suffix}", path.display()));
    }
    Ok(words.join(" "))
}

pub(super) fn tree(layers: &[Tar]) -> Outcome<String> {
    tree_of_archive(&Layout::of(layers).bytes())
}

pub(super) fn tree_of_archive(archive: &[u8]) -> Outcome<String> {
    let folder = Folder::new();
    describe(&folder.unpack(archive)?)
}

#[track_caller]
pub(super) fn assert_refused<T>(outcome: Outcome<T>, expected: &str) {
    let error = outcome.map(drop).expect_err(expected).to_string();
    assert!(error.contains(expected), "{expected:?} should be in: {error}");
}
