//! Finds the file of an effect on the disk, and announces it. Time passes before the answer, so a fault can strike first.

use sim::fault::FileCall;

use super::Call;
use super::arguments::{Fd, PathAt};
use crate::abi::Span;
use crate::descriptor::{Description, Object};
use crate::files::{Content, DATA, normalize};
use crate::observer::Observation;
use crate::socket::SocketName;

/// A value by which a row names the file of its effect.
pub(super) trait Target {
    /// Announces nothing if it names no file.
    fn announce(self, call: &Call<'_>, effect: FileCall);
}

/// All files of the node's disk.
pub(super) struct WholeDisk;

/// The files that have a shared mapping in this memory.
pub(super) struct Mapped(pub(super) Span);

/// The file of a Unix socket with this name.
pub(super) struct SocketFile(pub(super) Span);

impl Target for PathAt {
    fn announce(self, call: &Call<'_>, effect: FileCall) {
        if let Ok(path) = call.path(self) {
            call.announce_path(effect, &path);
        }
    }
}

impl Target for Fd {
    fn announce(self, call: &Call<'_>, effect: FileCall) {
        if let Ok(description) = call.description(self) {
            call.announce_open_file(effect, &description);
        }
    }
}

impl Target for WholeDisk {
    fn announce(self, call: &Call<'_>, effect: FileCall) {
        call.announce_path(effect, DATA);
    }
}

impl Target for Mapped {
    fn announce(self, call: &Call<'_>, effect: FileCall) {
        let Ok(content) = call.memory_content(self.0) else { return };
        for range in content.shared {
            call.announce_path(effect, &range.mapped.path);
        }
    }
}

impl Target for SocketFile {
    fn announce(self, call: &Call<'_>, effect: FileCall) {
        if let Ok(SocketName::Unix(path)) = call.name(self.0)
            && path.starts_with('/')
        {
            call.announce_path(effect, &path);
        }
    }
}

impl Call<'_> {
    pub(super) fn announce(&self, effect: FileCall, target: impl Target) {
        target.announce(self, effect);
    }

    fn announce_open_file(&self, effect: FileCall, description: &Description) {
        let Object::File(file) = &description.object else { return };
        // A sync is the only effect that can succeed on an open folder.
        let is_folder = matches!(file.content, Content::Directory(_));
        self.announce_path(if is_folder { FileCall::SyncFolder } else { effect }, &file.path);
    }

    pub(super) fn announce_path(&self, effect: FileCall, path: &str) {
        let path = normalize(path);
        if std::path::Path::new(&path).starts_with(DATA) {
            (self.kernel.observer)(Observation::Intends {
                thread: self.thread.id,
                call: effect,
                path: &path,
            });
        }
    }
}
