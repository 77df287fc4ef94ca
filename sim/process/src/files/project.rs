//! Shows one folder of the host under a fixed path, so that no run depends on where a project lies.
//!
//! Programs also reach for files above their own, and many drop `..` from a path before they use it. So the four folders
//! above [`HERE`] stand for the four folders above the project.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use super::normalize;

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
    folder: PathBuf,
    /// The guests' paths of the programs that were started from above the folder, by their real paths.
    programs: RefCell<BTreeMap<PathBuf, PathBuf>>,
}

/// A path that starts at the project: first up, and then down.
pub(super) struct ProjectPath<'a> {
    pub(super) levels_up: usize,
    /// It may hold `..`, which only the host can resolve after a symbolic link.
    rest: &'a Path,
}

impl<'a> ProjectPath<'a> {
    pub(super) fn parse(path: &'a str) -> Option<Self> {
        let mut names = Path::new(path).strip_prefix(TOP).ok()?.components();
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
    pub fn new(folder: &Path) -> Self {
        let folder = Path::new(".").join(folder);
        // The folder of a built-in scenario does not exist.
        Self { folder: folder.canonicalize().unwrap_or(folder), programs: RefCell::default() }
    }

    /// The guests' path of a file, given its path from the project's folder.
    pub fn guest_path(&self, relative: &str) -> String {
        let below =
            |folder: &Path| PathBuf::from_iter(folder.join(relative).components()).display().to_string();
        let fixed = below(Path::new(HERE));
        if Path::new(&normalize(&fixed)).starts_with(TOP) { fixed } else { below(&self.folder) }
    }

    /// The host's path for one of a guest. A path outside the project stays as it is.
    pub fn host_path(&self, path: &str) -> PathBuf {
        let Some(ProjectPath { levels_up, rest }) = ProjectPath::parse(path) else { return path.into() };
        ancestor(&self.folder, levels_up).components().chain(rest.components()).collect()
    }

    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    /// The path that a guest may see in place of one of the host.
    pub(crate) fn disguise(&self, real: &Path) -> PathBuf {
        match real.strip_prefix(&self.folder) {
            Ok(rest) => Path::new(HERE).components().chain(rest.components()).collect(),
            Err(_) => self.programs.borrow().get(real).cloned().unwrap_or_else(|| real.to_owned()),
        }
    }

    /// The path by which the real kernel finds a program, from the real working folder of guests. That is the project's.
    ///
    /// The kernel copies the path onto the new stack. Slashes make it as long as the guest's, which then replaces it.
    pub(crate) fn prepare_exec(&self, path: &str) -> String {
        let Some(ProjectPath { levels_up, rest }) = ProjectPath::parse(path) else { return path.to_owned() };
        if let Ok(real) = self.host_path(path).canonicalize()
            && let Ok(below) = real.strip_prefix(ancestor(&self.folder, levels_up))
        {
            let disguised = ancestor(Path::new(HERE), levels_up).join(below);
            self.programs.borrow_mut().insert(real, disguised);
        }
        let ascent = if levels_up == 0 { "./".to_owned() } else { "../".repeat(levels_up) };
        let width = path.len() - rest.as_os_str().len();
        format!("{ascent:/<width$}{}", rest.display())
    }
}

fn ancestor(folder: &Path, levels_up: usize) -> &Path {
    folder.ancestors().nth(levels_up).unwrap_or(Path::new("/"))
}
