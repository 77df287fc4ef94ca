//! Finds the folder of a replay's commands, after the project or the replay has moved.
//!
//! A file holds the folder twice: as an absolute path in its spec, and relative to the file. The relative path wins, so
//! a copy of a project runs its own code. The absolute one serves a replay that was moved alone.

use std::fs;
use std::path::{Component, Path, PathBuf};

use super::SavedRun;
use crate::scenario::variables;

impl SavedRun {
    /// The folder in which its commands find their files. `None` without commands.
    pub fn folder(&self) -> Option<&Path> {
        self.spec.system.commands.as_ref().map(|commands| commands.folder.as_path())
    }

    /// Makes its commands use the files of another folder, given by its absolute path.
    pub fn set_folder(&mut self, folder: &Path) {
        let Some(commands) = &mut self.spec.system.commands else { return };
        // JSON holds only text, and the replay may be saved again.
        let folder = PathBuf::from(folder.display().to_string());
        let old = std::mem::replace(&mut commands.folder, folder.clone());
        self.scenario.file = moved(&self.scenario.file, &old, &folder);
        self.move_fingerprints(&old, &folder);
        self.is_stray = false;
        self.renew_live_host();
        self.look_up_variables();
    }

    /// Takes the values of its variables from this process's environment, and from the env files of its folder.
    pub(super) fn look_up_variables(&mut self) {
        if let Some(commands) = &mut self.spec.system.commands {
            variables::look_up(&mut commands.variables, &commands.folder);
        }
    }

    /// Makes its commands use this user's shelf.
    #[cfg(feature = "commands")]
    pub(super) fn locate_shelf(&mut self) {
        let Some(shelf) = self.spec.system.commands.as_mut().and_then(|it| it.shelf.as_mut()) else { return };
        let old = shelf.package.clone();
        crate::shelf::relocate(shelf);
        if let Some((old, new)) = old.zip(shelf.package.clone()) {
            // The programs and drivers lie beside the package.
            self.move_fingerprints(&old.with_file_name(""), &new.with_file_name(""));
        }
    }

    fn move_fingerprints(&mut self, old: &Path, new: &Path) {
        let Some(fingerprints) = &mut self.fingerprints else { return };
        for table in [&mut fingerprints.files, &mut fingerprints.folders] {
            *table = table.iter().map(|(path, hash)| (moved(path, old, new), hash.clone())).collect();
        }
    }

    /// Whether its file lies apart from the folder whose files it runs. That may be the original of a copied project.
    pub fn is_stray(&self) -> bool {
        self.is_stray
    }

    /// The path from the folder of a replay's `file` to the folder of its commands, if that exists.
    pub(super) fn folder_relative_to(&self, file: &Path) -> Option<String> {
        let to = fs::canonicalize(self.folder()?).ok()?;
        let from = resolve(std::path::absolute(file).ok()?.parent()?)?;
        let shared = from.iter().zip(&to).take_while(|(one, other)| one == other).count();
        let up = from.components().skip(shared).map(|_| Component::ParentDir);
        let path = PathBuf::from_iter(up.chain(to.components().skip(shared)));
        let text = path.to_str()?;
        Some(if text.is_empty() { "." } else { text }.to_owned())
    }

    /// Follows the relative path of a replay that was just read from `file`.
    pub(super) fn locate_folder(&mut self, file: &Path) {
        let relative = self.relative_folder.take();
        let Some(saved) = self.folder() else { return };
        let saved = fs::canonicalize(saved).unwrap_or_else(|_| saved.to_owned());
        let file = fs::canonicalize(file).unwrap_or_else(|_| file.to_owned());
        let nearby = relative.and_then(|relative| fs::canonicalize(file.with_file_name(relative)).ok());
        match nearby {
            // Nothing has moved, so the spec stays equal to the saved one.
            Some(folder) if folder == saved => {}
            Some(folder) if self.has_files_in(&folder) => self.set_folder(&folder),
            _ => self.is_stray = !file.starts_with(&saved) && !self.own_files().is_empty(),
        }
    }

    /// Whether a folder has the scenario's file, or a file that the commands have read.
    fn has_files_in(&self, folder: &Path) -> bool {
        let scenario = Path::new(&self.scenario.file).file_name().map(Path::new);
        scenario.into_iter().chain(self.own_files()).any(|name| folder.join(name).is_file())
    }

    /// The files that the commands have read in their folder, relative to it.
    fn own_files(&self) -> Vec<&Path> {
        let paths = self.fingerprints.iter().flat_map(|fingerprints| fingerprints.files.keys());
        paths.filter_map(|path| Path::new(path).strip_prefix(self.folder()?).ok()).collect()
    }
}

/// A path after the folder `old` has moved to `new`.
fn moved(path: &str, old: &Path, new: &Path) -> String {
    match Path::new(path).strip_prefix(old) {
        Ok(rest) => PathBuf::from_iter(new.iter().chain(rest)).display().to_string(),
        Err(_) => path.to_owned(),
    }
}

/// Resolves the links in an absolute path, because `..` leads to a folder's real parent (path_resolution(7)). The end of
/// the path need not exist yet.
fn resolve(path: &Path) -> Option<PathBuf> {
    fs::canonicalize(path).ok().or_else(|| Some(resolve(path.parent()?)?.join(path.file_name()?)))
}
