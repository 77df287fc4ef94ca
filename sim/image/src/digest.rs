//! Digests, as OCI `descriptor.md` writes them.

use std::fmt;
use std::io::{self, Read};
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::error::{Flaw, ImageError};

/// `sha256:` and 64 hexadecimal digits. The digest of its configuration identifies an image.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
#[non_exhaustive]
pub struct Digest(String);

impl Digest {
    pub(crate) fn of(bytes: &[u8]) -> Self {
        Self(format!("{:x}", Sha256::digest(bytes)))
    }

    pub(crate) fn from_hex(hex: &str) -> Option<Self> {
        let is_hex = hex.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'));
        (is_hex && hex.len() == 64).then(|| Self(hex.to_owned()))
    }

    /// The digits, which are safe as a file's name.
    pub(crate) fn hex(&self) -> &str {
        &self.0
    }

    /// The blob's path in a layout (OCI `image-layout.md`).
    pub(crate) fn blob(&self) -> String {
        format!("blobs/sha256/{}", self.0)
    }

    pub(crate) fn verify(&self, found: Self) -> Result<(), Flaw> {
        if *self != found {
            return Err(Flaw::WrongDigest { expected: self.clone(), found });
        }
        Ok(())
    }
}

impl FromStr for Digest {
    type Err = ImageError;

    fn from_str(text: &str) -> Result<Self, ImageError> {
        let digest = text.strip_prefix("sha256:").and_then(Self::from_hex);
        digest.ok_or_else(|| ImageError::NotADigest(text.to_owned()))
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "sha256:{}", self.0)
    }
}

impl TryFrom<String> for Digest {
    type Error = ImageError;

    fn try_from(text: String) -> Result<Self, ImageError> {
        text.parse()
    }
}

impl From<Digest> for String {
    fn from(digest: Digest) -> Self {
        digest.to_string()
    }
}

/// Computes the digest of the bytes that pass through it.
pub(crate) struct DigestReader<R> {
    input: R,
    hash: Sha256,
}

impl<R> DigestReader<R> {
    pub(crate) fn new(input: R) -> Self {
        Self { input, hash: Sha256::new() }
    }

    pub(crate) fn finish(self) -> Digest {
        Digest(format!("{:x}", self.hash.finalize()))
    }
}

impl<R: Read> Read for DigestReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let len = self.input.read(buffer)?;
        self.hash.update(&buffer[..len]);
        Ok(len)
    }
}
