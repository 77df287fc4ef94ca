//! Each limit refuses its excess, and states itself.

use serde_json::json;
use tar::EntryType;

use super::fixture::{Layout, Tar, assert_refused, header, tar, tree, tree_of_archive};
use crate::index::{Action, Change};
use crate::tree::Tree;

#[test]
fn sizes_are_refused_before_their_data() {
    let claim = |kind, size| tree(&[tar().file("a", "1"), tar().raw(header(kind, "b", size), b"")]);
    assert_refused(claim(EntryType::Regular, 32 << 30), "34359738368 bytes of files");
    assert_refused(claim(EntryType::Regular, u64::MAX), "68719476736 bytes of a tar file");
    assert_refused(claim(EntryType::GNULongName, 1 << 20), "1048576 bytes of headers");
    assert_refused(claim(EntryType::XHeader, u64::MAX), "1048576 bytes of headers");
    assert_refused(tree(&[tar().pax(&[("GNU.sparse.size", "40000000000")]).file("a", "")]), "bytes of files");
    // The last byte asks for a window of 256 MiB.
    assert_refused(tree(&[Tar(b"\x28\xb5\x2f\xfd\0\x90".to_vec())]), "134217728");
}

#[test]
fn filler_is_limited() {
    assert_refused(tree(&[Tar(tar().pax(&[]).0.repeat(3000))]), "bytes of headers");
    assert_refused(tree(&[Tar(vec![0; 17 << 20])]), "16777216 bytes after the last file");
}

#[test]
fn paths_are_limited() {
    assert_refused(tree(&[tar().long_file(&"n".repeat(256))]), "255 bytes in a name");
    assert_refused(tree(&[tar().link("a", &"n/".repeat(2048))]), "4095 bytes in a path");
    assert_refused(tree(&[tar().link("a", &"n/".repeat(2047)).file("a/name", "")]), "4095 bytes in a path");
    assert_refused(tree(&[tar().link("a", "a").file("a/b", "")]), "40 symbolic links");
    let detour = tar().link("a", &format!("{}/..", "n".repeat(4000)));
    let walks = Tar(tar().folder(&format!("{}b", "a/".repeat(40))).0.repeat(900));
    assert_refused(tree(&[detour, walks]), "134217728 bytes of paths");
}

/// A real layer of this length would take 512 MB.
#[test]
fn files_are_limited() {
    let mut tree = Tree::new();
    let change = Change { path: Vec::new(), action: Action::Opaque };
    assert_eq!((0..2_000_000).position(|_| tree.apply(&change).is_err()), Some(1_000_000));
}

#[test]
fn archives_are_limited() {
    assert!(tree(&vec![tar(); 256]).is_ok());
    assert_refused(tree(&vec![tar(); 257]), "256 layers");
    assert_refused(
        tree_of_archive(&tar().file("index.json", vec![b' '; 5 << 20]).0),
        "4194304 bytes of JSON",
    );
    assert_refused(tree_of_archive(&tar().folder("a").0.repeat(20_001)), "20000 files in an archive");
    for (depth, width) in [(300, 1), (10, 2)] {
        let mut layout = Layout::default();
        let mut index = layout.json(&json!({}));
        for _ in 0..depth {
            index = layout.json(&json!({"manifests": vec![index; width]}));
        }
        layout.tag("app", index);
        assert_refused(tree_of_archive(&layout.bytes()), "256 manifests");
    }
}
