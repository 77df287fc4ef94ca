//! The top level stays small enough to show the design. A new crate goes below the folder of its subject.

use std::collections::BTreeSet;

/// Hidden folders, such as `.ci`, do not count.
const MAX_FOLDERS: usize = 15;

/// `files` are paths from the repository's root.
pub(super) fn check(files: &[String]) -> Option<String> {
    let folders = files.iter().filter_map(|path| Some(path.split_once('/')?.0));
    let folders: BTreeSet<&str> = folders.filter(|folder| !folder.starts_with('.')).collect();
    let count = folders.len();
    let names = Vec::from_iter(folders).join(", ");
    (count > MAX_FOLDERS).then(|| format!("{count} top-level folders, more than {MAX_FOLDERS}: {names}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn more_than_fourteen_top_level_folders_are_reported() {
        let mut files: Vec<String> = (0..15).map(|folder| format!("f{folder}/src/lib.rs")).collect();
        files.extend(["README.md", ".ci/run", "f0/nested/src/lib.rs"].map(str::to_owned));
        assert_eq!(check(&files), None);
        files.push("extra/file".to_owned());
        let complaint = check(&files).expect("15 top-level folders should exceed the limit");
        assert!(complaint.starts_with("16 top-level folders, more than 15: extra, f0"), "{complaint}");
    }
}
