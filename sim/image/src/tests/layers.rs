//! The forms of a layer's tar file.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;

use tar::{EntryType, GnuExtSparseHeader};

use super::fixture::{
    Folder, Layout, Outcome, Tar, assert_refused, config, gzip, header, tar, tree, tree_of_archive, zstd,
};

/// A file of six bytes with `xy` in its middle, in each sparse format.
pub(super) fn sparse_files() -> Tar {
    let mut old = header(EntryType::GNUSparse, "a", 2);
    let fields = old.as_gnu_mut().expect("the header should be GNU's");
    fields.set_real_size(6);
    fields.set_is_extended(true);
    fields.sparse[0].set_offset(2);
    fields.sparse[0].set_length(1);
    let mut more = GnuExtSparseHeader::new();
    more.sparse[0].set_offset(3);
    more.sparse[0].set_length(1);
    tar()
        .raw(old, &[&more.as_bytes()[..], b"xy"].concat())
        .pax(&[("GNU.sparse.size", "6"), ("GNU.sparse.offset", "2"), ("GNU.sparse.numbytes", "2")])
        .file("b", "xy")
        .pax(&[("GNU.sparse.size", "6"), ("GNU.sparse.map", "2,2,6,0")])
        .file("c", "xy")
        .pax(&[("GNU.sparse.major", "1"), ("GNU.sparse.realsize", "6"), ("GNU.sparse.name", "d")])
        .file("GNUSparseFile.0/d", format!("{:\0<512}xy", "1\n2\n2\n"))
}

#[test]
fn sparse_files_get_their_holes() -> Outcome {
    assert_eq!(tree(&[sparse_files()])?.replace('\0', "."), "/a=..xy.. /b=..xy.. /c=..xy.. /d=..xy..");
    for map in ["5,2", "2,1,2,1", "2,3", "18446744073709551615,2"] {
        let layer = tar().pax(&[("GNU.sparse.size", "6"), ("GNU.sparse.map", map)]).file("a", "xy");
        assert_refused(tree(&[layer]), "map of a sparse file");
    }
    Ok(())
}

#[test]
fn all_members_and_frames_are_decompressed() -> Outcome {
    let layers = [tar().file("a", "1").file("b", "2")];
    let (start, end) = layers[0].0.split_at(700);
    let skippable = || b"\x53\x2a\x4d\x18\x02\0\0\0xy".to_vec();
    let frames = [skippable(), zstd(start), skippable(), zstd(end), skippable()];
    for packed in [[gzip(start), gzip(end)].concat(), frames.concat()] {
        assert_eq!(tree_of_archive(&Layout::with(&config(&layers), &[Tar(packed)]).bytes())?, "/a=1 /b=2");
    }
    Ok(())
}

#[test]
fn layer_may_end_after_its_last_content() -> Outcome {
    let resized = |len| {
        let mut layer = tar().file("a", "12");
        layer.0.resize(len, 0);
        tree(&[tar(), layer])
    };
    for len in [514, 1024, 1536, 200_000] {
        assert_eq!(resized(len)?, "/a=12");
    }
    for len in [100, 513] {
        assert_refused(resized(len), "ends early");
    }
    Ok(())
}

#[test]
fn extensions_override_one_header() -> Outcome {
    let long = "n".repeat(255);
    let layer = tar()
        .member(EntryType::XGlobalHeader, "global", "12 comment=\n")
        .member(EntryType::GNULongName, "long", format!("{long}\0"))
        .member(EntryType::GNULongLink, "long", format!("/{long}\0"))
        .member(EntryType::Symlink, "short", "")
        .pax(&[("SCHILY.xattr.user.a", "1\n2"), ("path", "two\nlines"), ("size", "2")])
        .raw(header(EntryType::Regular, "short", 0), b"12")
        .file("z", "");
    assert_eq!(tree(&[layer])?, format!("/{long}>/{long} /two\nlines=12 /z="));
    Ok(())
}

#[test]
fn names_need_not_be_utf8() -> Outcome {
    let image = Folder::new().image(&[tar().file(b"\xff/\xfe", "")])?;
    assert_eq!(image.list(OsStr::from_bytes(b"/\xff").as_ref())[0].0.as_bytes(), b"\xfe");
    Ok(())
}
