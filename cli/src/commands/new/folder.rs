//! Writes a new folder of files.

use std::fs;
use std::path::Path;

use crate::problem::Problem;

/// Takes each file's relative path and text. Scripts become executable. It refuses a folder that exists.
pub(super) fn write<'a>(
    folder: &Path,
    files: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> Result<(), Problem> {
    let write = || {
        fs::create_dir_all(folder.parent().unwrap_or(folder))?;
        fs::create_dir(folder)?;
        files.into_iter().try_for_each(|(name, text)| {
            let path = folder.join(name);
            fs::create_dir_all(path.parent().unwrap_or(folder))?;
            fs::write(&path, text)?;
            #[cfg(unix)]
            if text.starts_with("#!") {
                fs::set_permissions(path, std::os::unix::fs::PermissionsExt::from_mode(0o755))?;
            }
            Ok(())
        })
    };
    write().map_err(|error| Problem::Write(folder.to_owned(), error))
}
