//! `docs/reference/formats.md` must agree with the crate's module comments.

use std::fs;
use std::path::Path;

/// Every table in the crate's module comments must appear in `docs/reference/formats.md`.
#[test]
fn formats_document_contains_every_table_from_the_module_docs() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let page = fs::read_to_string(source.join("../../docs/reference/formats.md"))
        .expect("docs/reference/formats.md should be readable");
    let mut files = vec![source];
    let mut lines = 0;
    while let Some(path) = files.pop() {
        if path.is_dir() {
            files.extend(
                fs::read_dir(&path)
                    .expect("the source folder should be readable")
                    .map(|entry| entry.expect("the folder entry should be readable").path()),
            );
            continue;
        }
        let text = fs::read_to_string(&path).expect("the source file should be readable");
        for line in text.lines().filter_map(|line| line.strip_prefix("//! |")) {
            // Skip table lines that refer to a Rust module: docs/reference/formats.md words those lines differently.
            if line.contains("`log` module")
                || line.contains("module;")
                || line.contains("see `")
                || line.contains("see the `")
            {
                continue;
            }
            assert!(
                page.contains(line),
                "docs/reference/formats.md lacks a table line of {}: |{line}",
                path.display()
            );
            lines += 1;
        }
    }
    assert!(lines > 100, "only {lines} table lines were found");
}
