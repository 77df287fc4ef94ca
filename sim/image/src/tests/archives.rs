//! The forms of archives, and the search by name and platform.

use std::{fs, io};

use serde_json::{Value, json};

use super::fixture::{
    Folder, Layout, Outcome, assert_refused, config, describe, gzip, tar, tree_of_archive, zstd,
};
use crate::{ARCHITECTURE, Archive, Config, Digest, HealthTimings};

#[test]
fn layout_opens_as_folder_or_compressed_tar() -> Outcome {
    let content = "x".repeat(100_000);
    let expected = format!("/a={content}");
    let bytes = Layout::of(&[tar().file("a", content)]).bytes();
    assert_eq!(tree_of_archive(&gzip(&bytes))?, expected);
    assert_eq!(tree_of_archive(&zstd(&bytes))?, expected);
    let folder = Folder::new();
    let mut members = ::tar::Archive::new(&bytes[..]);
    fs::create_dir_all(folder.path("layout/blobs/sha256"))?;
    for member in members.entries()? {
        let mut member = member?;
        let mut file = fs::File::create(folder.path("layout").join(member.path()?))?;
        io::copy(&mut member, &mut file)?;
    }
    assert_eq!(describe(&folder.unpack_named(&Archive::open(&folder.path("layout"))?, "app")?)?, expected);
    Ok(())
}

#[test]
fn old_docker_archive_may_link_its_layers() -> Outcome {
    let layers = [tar().file("a", "1")];
    let config = config(&layers).to_string();
    let name = format!("{}.json", Digest::of(config.as_bytes()).hex());
    let manifest = json!([
        {"Config": "untagged.json", "RepoTags": null, "Layers": null},
        {"Config": name, "RepoTags": ["other:1", "app:latest"], "Layers": ["2/layer.tar"]},
    ]);
    let saved = |config: &str, target| {
        let archive = tar().file("1/layer.tar", &layers[0].0).link("2/layer.tar", target);
        tree_of_archive(&archive.file(&name, config).file("manifest.json", manifest.to_string()).0)
    };
    assert_eq!(saved(&config, "../1/layer.tar")?, "/a=1");
    assert_refused(saved(&config, "layer.tar"), "lacks \"2/layer.tar\"");
    assert_refused(saved("{}", "../1/layer.tar"), "has the digest");
    Ok(())
}

/// An archive of Docker 25, whose index lists more platforms than were pulled.
fn saved_with_platforms(pulled: &[&str]) -> Vec<u8> {
    let mut layout = Layout::default();
    let mut manifests = Vec::new();
    for platform in ["unknown", "s390x", "arm64", "amd64/v3", "amd64"] {
        let (architecture, variant) = platform.split_once('/').unwrap_or((platform, ""));
        let layers = [tar().file("for", platform)];
        let home = if pulled.contains(&platform) { &mut layout } else { &mut Layout::default() };
        let mut manifest = home.manifest(&config(&layers), &layers);
        manifest["platform"] = json!({"os": "linux", "architecture": architecture, "variant": variant});
        manifests.push(manifest);
    }
    let mut index = layout.json(&json!({"manifests": manifests}));
    index["annotations"]["io.containerd.image.name"] = "docker.io/library/app:latest".into();
    layout.tag("latest", index);
    layout.bytes()
}

#[test]
fn nested_index_gives_the_processor_of_this_machine() -> Outcome {
    let archive = saved_with_platforms(&["unknown", "arm64", "amd64/v3", "amd64"]);
    assert_eq!(Folder::new().archive(&archive)?.names(), ["app:latest"]);
    assert_eq!(tree_of_archive(&archive)?, format!("/for={ARCHITECTURE}"));
    Ok(())
}

#[test]
fn other_platform_is_named() {
    assert_refused(tree_of_archive(&saved_with_platforms(&["unknown", "s390x"])), "is for linux/s390x, not");
    assert_refused(tree_of_archive(&saved_with_platforms(&[])), "lacks a manifest");
    let windows = Layout::with(&json!({"os": "windows", "architecture": "amd64"}), &[]);
    assert_refused(tree_of_archive(&windows.bytes()), "is for windows/amd64");
}

#[test]
fn names_match_in_any_form() -> Outcome {
    let mut layout = Layout::default();
    let mut digests = Vec::new();
    for name in ["redis", "docker.io/library/postgres:17", "localhost/shop", "localhost/redis", "hub:5000/a"]
    {
        let mut config = config(&[]);
        config["author"] = name.into();
        digests.push(Digest::of(config.to_string().as_bytes()));
        let manifest = layout.manifest(&config, &[]);
        layout.tag(name, manifest);
    }
    let archive = Folder::new().archive(&layout.bytes())?;
    for (name, expected) in [
        ("redis", Some(0)),
        ("index.docker.io/library/redis:latest", Some(0)),
        ("postgres:17", Some(1)),
        ("postgres", None),
        ("quay.io/postgres:17", None),
        ("shop", Some(2)),
        ("localhost/redis", Some(3)),
        ("hub:5000/a:latest", Some(4)),
        (&format!("redis@{}", layout.index[2]["digest"].as_str().ok_or("no digest")?), Some(2)),
        (&format!("postgres:17@{}", Digest::of(b"absent")), Some(1)),
    ] {
        let found = archive.image(name)?.map(|packed| packed.digest().clone());
        assert_eq!(found.as_ref(), expected.map(|at| &digests[at]), "{name}");
    }
    Ok(())
}

#[test]
fn every_blob_is_verified() {
    let layout = Layout::of(&[tar().file("a", "1")]);
    for (name, bytes) in &layout.files {
        let mut changed = layout.clone();
        changed.files.insert(name.clone(), [&bytes[..bytes.len() - 1], b" "].concat());
        assert_refused(tree_of_archive(&changed.bytes()), "has the digest");
        changed.files.remove(name);
        assert_refused(tree_of_archive(&changed.bytes()), "lacks");
    }
    assert_refused(tree_of_archive(&Layout::with(&config(&[tar()]), &[]).bytes()), "number of layers");
}

#[test]
fn digest_is_only_hex() -> Outcome {
    let text = format!("sha256:{}", "0f".repeat(32));
    assert_eq!(text.parse::<Digest>()?.to_string(), text);
    for wrong in [&text[7..], &text[..70], &text.replace('f', "F"), &text.replace("0f0f", "/../")] {
        assert!(wrong.parse::<Digest>().is_err(), "{wrong}");
    }
    Ok(())
}

#[test]
fn other_files_are_refused() {
    for bytes in [Vec::new(), vec![b'x'; 2000], gzip(b"text"), tar().file("etc/passwd", "").0] {
        assert_refused(tree_of_archive(&bytes), "neither an OCI layout nor");
    }
    assert_refused(tree_of_archive(&Layout::of(&[]).bytes()[..520]), "ends early");
}

fn parsed(settings: Value) -> Outcome<Config> {
    let mut config = config(&[]);
    config["config"] = settings;
    Ok(Folder::new().unpack(&Layout::with(&config, &[]).bytes())?.config().clone())
}

#[test]
fn configuration_is_read() -> Outcome {
    let settings = json!({
        "Entrypoint": ["init"], "Cmd": ["serve"], "Env": ["A=0", "A=b=c"], "User": "1:2", "WorkingDir": "/app",
        "Volumes": {"/data": {}}, "StopSignal": "SIGINT", "Healthcheck": {"Test": ["CMD", "ping"]},
    });
    let expected = Config {
        entrypoint: vec!["init".into()],
        command: vec!["serve".into()],
        environment: [("A".into(), "b=c".into())].into(),
        user: Some("1:2".into()),
        working_folder: Some("/app".into()),
        volumes: vec!["/data".into()],
        stop_signal: Some("SIGINT".into()),
        health_check: Some(vec!["ping".into()]),
        health_timings: HealthTimings::default(),
    };
    assert_eq!(parsed(settings)?, expected);
    assert_eq!(
        parsed(json!({"Cmd": null, "User": "", "Healthcheck": {"Test": ["NONE"]}}))?,
        Config::default()
    );
    for (shell, expected) in
        [(json!(null), ["/bin/sh", "-c", "a b"]), (json!(["bash", "-ec"]), ["bash", "-ec", "a b"])]
    {
        let config = parsed(json!({"Shell": shell, "Healthcheck": {"Test": ["CMD-SHELL", "a b"]}}))?;
        assert_eq!(config.health_check.unwrap_or_default(), expected);
    }
    Ok(())
}
