//! The keys that are taken or ignored.

use std::time::Duration;

use super::{SHOP, file, project, read_beside, service, warnings};
use crate::{Condition, Located, MountSource, Restart};

fn values(list: &[Located<String>]) -> Vec<&str> {
    list.iter().map(|item| item.value.as_str()).collect()
}

#[test]
fn keys_reach_their_fields() {
    let [store, api, setup] = project(SHOP).services.try_into().unwrap();
    assert_eq!(values(&[store.image, api.image]), ["store:7", "myshop-api"]);
    let settings = [store.hostname, store.user, store.working_folder, store.stop_signal].map(Option::unwrap);
    assert_eq!(values(&settings), ["main", "5:6", "/data", "SIGINT"]);
    assert_eq!(values(&store.aliases), ["store-1", "cache", "db"]);
    assert_eq!(values(&store.groups), ["7", "staff"]);
    assert_eq!(store.address.unwrap().value.octets(), [10, 0, 0, 2]);
    assert_eq!(store.stop_timeout, Some(Duration::from_millis(61_500)));
    assert_eq!(["tier", "bare", "note"].map(|name| &store.labels[name].value), ["back", "", "é"]);
    assert_eq!(store.post_start[0].value.command, ["mkdir", "a b"]);
    assert_eq!(store.post_start[0].value.user.as_deref(), Some("root"));
    assert_eq!(
        [store.restart, api.restart, setup.restart],
        [Restart::Always, Restart::OnFailure, Restart::No]
    );
    assert_eq!(api.replicas.unwrap().value, 3);
    assert!(api.entrypoint.unwrap().value.is_empty());
    assert!(store.entrypoint.is_none());
}

#[test]
fn each_form_gives_a_mount() {
    let store = project(SHOP).services.remove(0);
    let mounts = store
        .mounts
        .iter()
        .map(|Located { value, .. }| (value.source.clone(), &*value.target, value.is_read_only));
    let expected = [
        (MountSource::Volume("data".into()), "/data", false),
        (MountSource::Anonymous, "/scratch", false),
        (MountSource::Host("/home/me/keys".into()), "/keys", true),
        (MountSource::Host("site".into()), "/site", true),
        (MountSource::Memory, "/run", false),
        (MountSource::Host("./settings".into()), "/etc/settings", true),
        (MountSource::Host("token".into()), "/run/secrets/token", true),
    ];
    assert_eq!(Vec::from_iter(mounts), expected);
}

#[test]
fn dependencies_name_each_enabled_service_once() {
    let api = project(SHOP).services.remove(1);
    let found: Vec<_> =
        api.dependencies.iter().map(|other| (&*other.service.value, other.condition)).collect();
    assert_eq!(found, [("store", Condition::Healthy), ("setup", Condition::Completed)]);
}

#[test]
fn profiles_enable_services() {
    for (profiles, last) in [("other", "setup"), ("other, tools", "debug"), ("*", "debug")] {
        let project = read_beside(SHOP, &[(".env", &format!("COMPOSE_PROFILES={profiles}"))]).unwrap();
        assert_eq!(project.services.last().unwrap().name.value, last);
    }
}

#[test]
fn health_check_has_a_command_and_patience() {
    let check = |keys: &str| service(&format!("healthcheck: {{{keys}}}")).health_check.unwrap().value;
    assert_eq!(check("test: a b").command.unwrap(), ["/bin/sh", "-c", "a b"]);
    assert_eq!(check("test: [CMD, a, b]").command.unwrap(), ["a", "b"]);
    assert_eq!(check("").command, None);
    assert_eq!(
        ["", "test: [NONE]", "disable: true"].map(|keys| check(keys).is_disabled),
        [false, true, true]
    );
    assert_eq!(check("retries: 0, timeout: 0s").patience.as_secs(), 180);
    assert_eq!(check("start_period: 1s, retries: 10, interval: 2s, timeout: 500ms").patience.as_secs(), 26);
    assert_eq!(check("retries: 4000000000, interval: 9999999999h").patience, Duration::MAX);
}

#[test]
fn commands_split_without_a_shell() {
    let line = r#"a "b\" c" 'd\e' f\ g "" #h $$(i j)"#;
    let command = service(&format!("command: |\n  {line}")).command;
    assert_eq!(command.unwrap().value, ["a", "b\" c", "d\\e", "f g", "", "#h", "$(i j)"]);
    let mut cut = project(&file("command: a 2>b"));
    assert_eq!(warnings(&cut), ["the command `a 2>b` ends at its unquoted `>`"]);
    assert_eq!(cut.services.remove(0).command.unwrap().value, ["a"]);
}

#[test]
fn ignored_keys_share_one_warning() {
    let names = "`build`, `networks.driver`, `ports`, separate networks";
    assert_eq!(warnings(&project(SHOP)), [format!("these settings have no effect in a simulation: {names}")]);
}

#[test]
fn override_file_gives_a_warning() {
    let project = read_beside(&file(""), &[("compose.override.yaml", "")]).unwrap();
    assert_eq!(warnings(&project), ["`compose.override.yaml` lies beside the Compose file, but is not read"]);
}
