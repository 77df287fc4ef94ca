//! Shows one folder of the host under a fixed path, so that no run depends on where a project lies.
//!
//! Programs also reach for files above their own, and many drop `..` from a path before they use it. So the four folders
//! above [`HERE`] stand for the four folders above the project.
//!
//! To keep runs the same in every copy of a project, its files have a fixed timestamp, and the mode 755 or 644. Files
//! below `lib/python*` are exempt, because Python's bytecode cache depends on timestamps.

use std::path::{Component, Path, PathBuf};

use bundle::Host;

/// The path under which guests see the [`Project`].
pub const HERE: &str = "/run/seedbed/3/2/1/here";
/// The highest folder that stands for one of the host. The host's `/run` is hidden, so this hides nothing more.
const TOP: &str = "/run/seedbed";
/// The names from [`TOP`] down to [`HERE`].
const DESCENT: [&str; 4] = ["3", "2", "1", "here"];

/// A folder of the host that guests see as [`HERE`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Project {
    /// All files of the base come from this host, also those outside the folder.
    pub(super) host: Host,
    folder: PathBuf,
}

/// A path that starts at the project: first up, and then down.
pub(super) struct ProjectPath<'a> {
    pub(super) levels_up: usize,
    rest: &'a Path,
}

impl<'a> ProjectPath<'a> {
    pub(super) fn parse(path: &'a Path) -> Option<Self> {
        let mut names = path.strip_prefix(TOP).ok()?.components();
        let mut depth = 0;
        loop {
            let rest = names.as_path();
            match names.next() {
                Some(Component::ParentDir) if depth > 0 => depth -= 1,
                Some(Component::Normal(name)) if DESCENT.get(depth).is_some_and(|next| name == *next) => {
                    depth += 1
                }
                _ => return Some(Self { levels_up: DESCENT.len() - depth, rest }),
            }
        }
    }

    /// Whether it is the project's folder, or one above it.
    pub(super) fn is_ancestor(&self) -> bool {
        self.rest.as_os_str().is_empty()
    }
}

impl Project {
    /// The project in a folder, however that is spelled. An empty path means the current folder.
    pub fn new(host: &Host, folder: &Path) -> Self {
        // The folder of a built-in scenario does not exist.
        Self { host: host.clone(), folder: host.resolve(folder).unwrap_or_else(|_| host.absolute(folder)) }
    }

    /// The guests' path of a file, given its path from the project's folder.
    pub fn guest_path(&self, relative: &str) -> String {
        let below =
            |folder: &Path| PathBuf::from_iter(folder.join(relative).components()).display().to_string();
        let stays_below_top =
            Path::new(relative).components().try_fold(DESCENT.len(), |depth, name| match name {
                Component::ParentDir => depth.checked_sub(1),
                Component::Normal(_) => Some(depth + 1),
                Component::CurDir => Some(depth),
                Component::RootDir | Component::Prefix(_) => None,
            });
        below(if stays_below_top.is_some() { Path::new(HERE) } else { &self.folder })
    }

    /// The host's path for one of a guest. A path outside the project stays as it is.
    pub fn host_path(&self, path: &str) -> PathBuf {
        ProjectPath::parse(path.as_ref()).map_or_else(|| path.into(), |within| self.locate(&within))
    }

    pub(super) fn locate(&self, path: &ProjectPath<'_>) -> PathBuf {
        let start = self.folder.ancestors().nth(path.levels_up).unwrap_or(Path::new("/"));
        start.components().chain(path.rest.components()).collect()
    }

    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    /// The guests' path of a file of the host, if it lies in the project.
    pub(super) fn disguise(&self, real: &Path) -> Option<PathBuf> {
        let rest = real.strip_prefix(&self.folder).ok()?;
        Some(Path::new(HERE).components().chain(rest.components()).collect())
    }
}
