//! A binary package of Debian: deb(5), deb-control(5), and the Debian Policy Manual for what its fields hold and where files go.

use std::io;

use super::ReleaseContents;
use super::archive::{Entry, gzip, tar_gz};

/// The identity of a Debian package.
pub(crate) struct Package<'a> {
    version: String,
    architecture: &'static str,
    maintainer: &'a str,
}

impl<'a> Package<'a> {
    /// Fails if Debian has no name for the release's architecture.
    pub(crate) fn new(release: &ReleaseContents, maintainer: &'a str) -> io::Result<Self> {
        let architecture = match release.target.split('-').next() {
            Some("x86_64") => "amd64",
            Some("aarch64") => "arm64",
            Some("riscv64gc") => "riscv64",
            _ => return Err(io::Error::other(format!("{}: no architecture of Debian", release.target))),
        };
        // Debian sorts a version such as `1.0~rc1` before `1.0`, so mark a pre-release with `~` (Debian Policy 5.6.12).
        let version = format!("{}-1", release.version.replacen('-', "~", 1));
        Ok(Self { version, architecture, maintainer })
    }

    pub(crate) fn file_name(&self) -> String {
        format!("seedbed_{}_{}.deb", self.version, self.architecture)
    }

    /// The package's bytes.
    pub(crate) fn write(&self, release: &ReleaseContents) -> io::Result<Vec<u8>> {
        let files = self.files(release)?;
        let control = Entry::file("./control", self.control(&files).into_bytes());
        Ok(ar(
            &[
                ("debian-binary", b"2.0\n".to_vec()),
                ("control.tar.gz", tar_gz(&[control], release.commit.time)?),
                ("data.tar.gz", tar_gz(&files, release.commit.time)?),
            ],
            release.commit.time,
        ))
    }

    fn files(&self, release: &ReleaseContents) -> io::Result<Vec<Entry>> {
        let mut files = vec![Entry::program("./usr/bin/seedbed", release.program.clone())];
        for page in &release.pages {
            files.push(Entry::file(format!("./usr/share/man/man1/{}.gz", page.path), gzip(&page.content)?));
        }
        for script in &release.completions {
            let path = match script.path.as_str() {
                "seedbed.bash" => "bash-completion/completions/seedbed",
                "_seedbed" => "zsh/vendor-completions/_seedbed",
                "seedbed.fish" => "fish/vendor_completions.d/seedbed.fish",
                other => return Err(io::Error::other(format!("{other}: where does it go?"))),
            };
            files.push(Entry::file(format!("./usr/share/{path}"), script.content.clone()));
        }
        let doc = |name: &str, content| Entry::file(format!("./usr/share/doc/seedbed/{name}"), content);
        files.push(doc("copyright", copyright(release)));
        files.push(doc("changelog.Debian.gz", gzip(self.changelog(release).as_bytes())?));
        Ok(files)
    }

    /// A minimal changelog. The repository's changelog lists the changes.
    fn changelog(&self, release: &ReleaseContents) -> String {
        let (version, date) = (&self.version, &release.commit.date);
        format!(
            "seedbed ({version}) unstable; urgency=medium\n\n  * Seedbed {}.\n\n -- {}  {date}\n",
            release.version, self.maintainer
        )
    }

    fn control(&self, files: &[Entry]) -> String {
        let Self { version, architecture, maintainer } = self;
        let size: usize = files.iter().map(|file| file.content.len().div_ceil(1024)).sum();
        format!(
            "Package: seedbed
Version: {version}
Architecture: {architecture}
Maintainer: {maintainer}
Installed-Size: {size}
Section: devel
Priority: optional
Description: deterministic simulation testbed for distributed protocols
 Runs replication protocols and storage engines in a simulated world with
 partitions, failing disks, wrong clocks and power failures, and judges what
 their clients saw. The same seed gives the same run.
"
        )
    }
}

/// Where it is from, and the licences. Debian has the text of Apache's.
fn copyright(release: &ReleaseContents) -> Vec<u8> {
    let text = format!(
        "Seedbed, by the Seedbed authors, built from the commit {} of its repository.
It is licensed under the MIT License or the Apache License 2.0, at your option.
On Debian systems the latter is in /usr/share/common-licenses/Apache-2.0.
",
        release.commit.hash
    );
    let mut text = text.into_bytes();
    for licence in release.licences.iter().filter(|licence| licence.path != "LICENSE-APACHE") {
        text.push(b'\n');
        text.extend(&licence.content);
    }
    text
}

/// An archive of `ar`, in the common format that deb(5) describes: a header of 60 bytes before each file, which begins at
/// an even offset.
fn ar(files: &[(&str, Vec<u8>)], time: u64) -> Vec<u8> {
    let mut archive = b"!<arch>\n".to_vec();
    for (name, content) in files {
        let header = format!("{name:<16}{time:<12}{:<6}{:<6}{:<8}{:<10}`\n", 0, 0, "100644", content.len());
        assert_eq!(header.len(), 60, "the ar header of {name} has an overlong field");
        archive.extend(header.as_bytes());
        archive.extend(content);
        if content.len() % 2 == 1 {
            archive.push(b'\n');
        }
    }
    archive
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dist::Commit;

    #[test]
    fn ar_members_start_at_even_offsets() {
        let archive = ar(&[("odd", b"abc".to_vec()), ("even", b"de".to_vec())], 1);
        let text = String::from_utf8(archive).expect("the test archive should be UTF-8");
        let header =
            |name: &str, size: u8| format!("{name:<16}1           0     0     100644  {size}         `\n");
        assert_eq!(text, format!("!<arch>\n{}abc\n{}de", header("odd", 3), header("even", 2)));
    }

    #[test]
    fn deb_package_follows_debian_policy() {
        let release = ReleaseContents {
            version: "1.2.0-rc.1".to_owned(),
            target: "x86_64-unknown-linux-musl".to_owned(),
            commit: Commit {
                hash: "abc".to_owned(),
                time: 0,
                date: "Thu, 01 Jan 1970 00:00:00 +0000".to_owned(),
            },
            program: vec![0; 3000],
            licences: Vec::new(),
            pages: vec![Entry::file("seedbed.1", b".TH".to_vec())],
            completions: vec![Entry::file("_seedbed", Vec::new())],
        };
        let package = Package::new(&release, "Somebody <somebody@example.org>")
            .expect("x86_64 should map to a Debian architecture");
        assert_eq!(package.file_name(), "seedbed_1.2.0~rc.1-1_amd64.deb");
        let files = package.files(&release).expect("every file should have an install path");
        let control = package.control(&files);
        for field in
            ["Package: seedbed\n", "Maintainer: Somebody <somebody@example.org>\n", "Installed-Size: 6\n"]
        {
            assert!(control.contains(field), "the control file lacks {field:?}:\n{control}");
        }
        assert!(files.iter().any(|file| file.path == "./usr/share/man/man1/seedbed.1.gz"));
    }
}
