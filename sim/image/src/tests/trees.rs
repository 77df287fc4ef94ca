//! The tree that a stack of layers gives.

use std::fs;

use tar::EntryType;

use super::fixture::{Folder, Outcome, assert_refused, describe, entry, header, tar, tree};

#[test]
fn folders_merge_and_other_kinds_replace() -> Outcome {
    let lower = tar().file("a/x", "1").file("b/x", "2").file("c", "3").link("d", "a/x");
    let upper = tar().folder("a").member(EntryType::Fifo, "b", "").file("c/", "").file("d", "4");
    assert_eq!(tree(&[lower, upper])?, "/a/ /a/x=1 /b| /c/ /d=4");
    Ok(())
}

#[test]
fn whiteouts_remove_only_lower_names() -> Outcome {
    let lower = tar().file("a/x", "").file("b/old", "").file("c", "").link("d", "c");
    let names = [".wh.a", "b/new", ".wh.b", ".wh.d", "absent/.wh.x", "c/.wh.x", "b/.wh...", ".wh."];
    let upper = names.iter().fold(tar(), |tar, name| tar.file(name, ""));
    assert_eq!(tree(&[lower, upper])?, "/b/ /b/new= /c=");
    Ok(())
}

#[test]
fn opaque_folder_keeps_its_own_layer_in_any_order() -> Outcome {
    let lower = tar().file("a/old", "").file("a/b/old", "").file("c/kept", "").link("d", "c");
    let upper = tar().file("a/b/early", "").file("a/.wh..wh..opq", "").file("a/late", "");
    let upper = upper.folder("d").file("d/.wh..wh..opq", "");
    assert_eq!(tree(&[lower, upper])?, "/a/ /a/b/ /a/b/early= /a/late= /c/ /c/kept= /d/");
    Ok(())
}

#[test]
fn hard_links_count_surviving_names() -> Outcome {
    let lower = tar().file("a", "old").hard_link("b", "a").hard_link("c", "./a");
    let upper = tar().hard_link("d/e", "/b").file("a", "new").file(".wh.b", "");
    let folder = Folder::new();
    let image = folder.image(&[lower, upper])?;
    assert_eq!(describe(&image)?, "/a=new /c=old /d/ /d/e=old");
    assert_eq!(entry(&image, "/c"), entry(&image, "/d/e"));
    assert_eq!(["/a", "/c", "/d"].map(|path| entry(&image, path).links), [1, 2, 1]);
    assert_eq!(entry(&image, "/c").first_name, Some("/d/e".into()));
    assert_eq!(entry(&image, "/a").first_name, None);
    Ok(())
}

#[test]
fn parents_resolve_through_links() -> Outcome {
    let lower = tar().file("usr/lib/old", "").link("lib", "usr/lib").link("var/run", "/run");
    let upper = tar().file("lib/.wh.old", "").file("var/run/pid", "1").hard_link("lib/new", "var/run/pid");
    let expected = "/lib>usr/lib /run/ /run/pid=1 /usr/ /usr/lib/ /usr/lib/new=1 /var/ /var/run>/run";
    assert_eq!(tree(&[lower, upper])?, expected);
    Ok(())
}

#[test]
fn devices_hide_lower_files_and_are_left_out() -> Outcome {
    let upper = tar().member(EntryType::Char, "dev/null", "").hard_link("dev/twin", "dev/null");
    assert_eq!(tree(&[tar().file("dev/null", ""), upper])?, "/dev/");
    Ok(())
}

#[test]
fn attributes_are_kept() -> Outcome {
    let owned = |path| {
        let mut header = header(EntryType::Directory, path, 0);
        header.set_mode(0o42750);
        header.set_uid(5);
        header.set_gid(6);
        header.set_mtime(7);
        header
    };
    let lower = tar().folder("a").raw(owned("a"), b"").raw(owned("./"), b"").link("link", "abc");
    let upper = tar().pax(&[("uid", "4000000000"), ("gid", "8"), ("mtime", "9.75")]).file("a/b/c", "12");
    let image = Folder::new().image(&[lower, upper])?;
    for (path, expected) in [
        ("/", (0o2750, 5, 6, 7, 0)),
        ("/a", (0o2750, 5, 6, 7, 0)),
        ("/a/b", (0o755, 0, 0, 0, 0)),
        ("/a/b/c", (0, 4_000_000_000, 8, 9, 2)),
        ("/link", (0o777, 0, 0, 0, 3)),
    ] {
        let entry = entry(&image, path);
        assert_eq!((entry.mode, entry.user, entry.group, entry.modified, entry.size), expected, "{path}");
    }
    Ok(())
}

#[test]
fn no_name_or_link_leaves_the_cache() -> Outcome {
    let folder = Folder::new();
    let host = folder.path("").display().to_string();
    fs::write(folder.path("secret"), "host")?;
    let layer = tar().link("out", &host).link("up", "../../..").file("out/.wh.secret", "");
    let layer =
        layer.file("../../../a", "").file("up/b", "").file("out/c", "").long_file(&format!("{host}d"));
    let image = folder.image(&[layer])?;
    for path in ["/a", "/b", &format!("{host}c"), &format!("{host}d")] {
        let content = image.content_path(entry(&image, path)).ok_or(path)?;
        assert!(content.canonicalize()?.starts_with(folder.path("cache").canonicalize()?));
    }
    for target in ["out/secret", "../../../secret"] {
        assert_refused(
            folder.image(&[tar().link("out", &host).hard_link("copy", target)]),
            "which is no file",
        );
    }
    assert_eq!(fs::read_to_string(folder.path("secret"))?, "host");
    assert_eq!(fs::read_dir(&host)?.count(), ["cache", "images.tar", "secret"].len());
    Ok(())
}

#[test]
fn impossible_trees_are_refused() {
    assert_refused(
        tree(&[tar().file("a", ""), tar().file("a/b", "")]),
        "\"a/b\" of layer 2 of app:latest in",
    );
    assert_refused(tree(&[tar().folder("a").hard_link("a/b", "a")]), "which is no file");
    assert_refused(tree(&[tar().link("..", "a")]), "the root is no folder");
    assert_refused(tree(&[tar().link("a", "")]), "without a target");
    assert_refused(tree(&[tar().member(EntryType::new(b'M'), "a", "")]), "unknown type");
}
