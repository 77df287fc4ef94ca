//! The files of a project: the main one, and those of `include` and `extends`.
//!
//! Their texts count as laid end to end, so a span also tells its file. Callers know only the main text. Each span in
//! another file therefore moves, at the end, to the entry of the main file that leads there.

use std::iter;
use std::path::{Component, Path, PathBuf};
use std::rc::Rc;

use crate::limits::{self, MIB};
use crate::variables::Scope;
use crate::{Located, Origin, Problem, Service, Span};

pub(crate) struct Files<'a> {
    /// The absolute path of the main file's folder. All other paths here may be relative to it.
    pub(crate) root: &'a Path,
    /// The main file comes first.
    files: Vec<File>,
    /// The start of the next file.
    end: usize,
}

/// The settings under which a file is read.
#[derive(Clone, Default)]
pub(crate) struct Home {
    /// Its relative paths start here.
    pub(crate) folder: PathBuf,
    pub(crate) scope: Rc<Scope>,
}

struct File {
    /// `None` for the main file.
    path: Option<PathBuf>,
    home: Home,
    start: usize,
    line_starts: Vec<usize>,
    /// The entry of the main file that leads here.
    entry: Span,
}

impl<'a> Files<'a> {
    pub(crate) fn new(root: &'a Path, text: &str) -> Self {
        let mut files = Self { root, files: Vec::new(), end: 0 };
        files.push(None, Home::default(), text, 0..0);
        files
    }

    /// Adds the file that `reference` names, and returns the offset of its first byte.
    pub(crate) fn add(
        &mut self,
        path: &Path,
        home: Home,
        text: &str,
        reference: &Span,
    ) -> Result<usize, Problem> {
        if self.files.len() >= limits::FILES || self.end + text.len() > limits::ALL_FILE_BYTES {
            let message = format!(
                "the project reads more than {} Compose files, or more than {} MiB of them",
                limits::FILES,
                limits::ALL_FILE_BYTES / MIB
            );
            return Err(Problem::new(reference, message, "use fewer files, and include each only once"));
        }
        let start = self.end;
        self.push(Some(clean(&self.root.join(path))), home, text, self.in_main(reference));
        Ok(start)
    }

    fn push(&mut self, path: Option<PathBuf>, home: Home, text: &str, entry: Span) {
        let line_starts = iter::once(0).chain(text.match_indices('\n').map(|(offset, _)| offset + 1));
        self.files.push(File { path, home, start: self.end, line_starts: line_starts.collect(), entry });
        // The gap lets an empty span lie at a file's end.
        self.end += text.len() + 1;
    }

    fn file(&self, span: &Span) -> &File {
        &self.files[self.files.partition_point(|file| file.start <= span.start) - 1]
    }

    pub(crate) fn home(&self, span: &Span) -> &Home {
        &self.file(span).home
    }

    /// Makes a path that is written at `span` start at the main file's folder.
    pub(crate) fn resolve(&self, path: &Path, span: &Span) -> PathBuf {
        let folder = &self.home(span).folder;
        if folder.as_os_str().is_empty() { path.to_owned() } else { clean(&folder.join(path)) }
    }

    /// A place as messages name it.
    pub(crate) fn describe(&self, span: &Span) -> String {
        match self.origin(span) {
            Some(origin) => origin.to_string(),
            None => format!("line {} of the main file", self.file(span).line(span)),
        }
    }

    fn origin(&self, span: &Span) -> Option<Origin> {
        let file = self.file(span);
        Some(Origin { file: file.path.clone()?, line: file.line(span) })
    }

    fn in_main(&self, span: &Span) -> Span {
        let file = self.file(span);
        if file.path.is_some() { file.entry.clone() } else { span.clone() }
    }

    pub(crate) fn relocate_problems(&self, problems: &mut [Problem]) {
        for problem in problems.iter_mut() {
            if let Some(origin) = self.origin(&problem.span) {
                problem.message = format!("{origin}: {}", problem.message);
                problem.span = self.in_main(&problem.span);
            }
        }
        problems.sort_by_key(|problem| problem.span.start);
    }

    pub(crate) fn relocate_service(&self, service: &mut Service) {
        self.relocate([&mut service.name, &mut service.image]);
        self.relocate(&mut service.entrypoint);
        self.relocate(&mut service.command);
        self.relocate(&mut service.hostname);
        self.relocate(&mut service.aliases);
        self.relocate(&mut service.address);
        self.relocate(&mut service.user);
        self.relocate(&mut service.groups);
        self.relocate(&mut service.working_folder);
        self.relocate(&mut service.replicas);
        self.relocate(&mut service.mounts);
        self.relocate(&mut service.copied_files);
        self.relocate(service.dependencies.iter_mut().map(|dependency| &mut dependency.service));
        self.relocate(&mut service.health_check);
        self.relocate(&mut service.post_start);
        self.relocate(&mut service.stop_signal);
        self.relocate(service.labels.values_mut());
        self.relocate(&mut service.extra_hosts);
        self.relocate(&mut service.network_of);
    }

    fn relocate<'b, T: 'b>(&self, values: impl IntoIterator<Item = &'b mut Located<T>>) {
        for value in values {
            value.origin = self.origin(&value.span);
            value.span = self.in_main(&value.span);
        }
    }
}

impl File {
    fn line(&self, span: &Span) -> usize {
        self.line_starts.partition_point(|start| self.start + start <= span.start)
    }
}

/// Removes `.` and `..` without a look at the disk, as Go's `filepath.Clean` does for Compose.
pub(crate) fn clean(path: &Path) -> PathBuf {
    let mut parts = Vec::new();
    for part in path.components() {
        match (part, parts.last()) {
            (Component::CurDir, _) | (Component::ParentDir, Some(Component::RootDir)) => {}
            (Component::ParentDir, Some(Component::Normal(_))) => _ = parts.pop(),
            _ => parts.push(part),
        }
    }
    if parts.is_empty() { ".".into() } else { parts.into_iter().collect() }
}
