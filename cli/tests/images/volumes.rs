//! Volumes, under faults and between machines.

use serde_json::json;

use super::{TestImage, dir, run_job, write};
use crate::binaries::has;

#[test]
fn a_power_loss_takes_only_unsynced_writes_and_the_host_never_changes() {
    let Some(dir) = dir("power-loss") else { return };
    let server = r#"
if [ -e /has-run ]; then
    [ ! -e /memory/file ]
    [ "$(cat /home/app/file /bound/file)" = imagenewhostnew ]
else
    touch /has-run /memory/file; sync
    if touch /fixed/file; then exit 2; fi
    sleep 0.5
    for file in /home/app/file /bound/file; do printf new >>$file; $1 $file; done
fi
exec sleep 100"#;
    TestImage::new().file("home/app/file", "image").script("server", server).save(&dir, "box", json!({}));
    dir.write("bound/file", "host");
    for (sync, status) in [("sync", 0), ("true", 1)] {
        let volumes = "volumes: [TOOLS, own:/home/app, ./bound:/bound, ./absent:/fixed:ro], tmpfs: /memory";
        let services =
            format!("  db: {{image: box, command: /server {sync}, {volumes}}}\nvolumes: {{own: }}");
        write(
            &dir,
            &services,
            "disk.persistence = 'posix-ordered'\nfault = [{ kind = 'crash', at = '1s', restart-after = '1s' }]",
        );
        dir.line("sweep s.toml --seeds 0..8").exits(status);
    }
    assert_eq!(dir.read("bound/file"), "host");
    assert!(!dir.0.join("absent").exists());
}

#[test]
fn machines_see_each_others_changes_of_a_shared_folder() {
    let Some(dir) = dir("shared-names") else { return };
    let reader = r#"
cd /all/part
[ "$(cat kept gone replaced)" = hosthosthost ]
exec 3<kept
if touch new || chmod 600 kept; then exit 2; fi
sleep 2
[ "$(ls | xargs) $(cat - replaced folder/file <&3)" = "folder kept replaced setting hostmorenewinner" ]
[ ! -e gone ]
cd folder; sleep 2
[ ! -e /all/part/folder ]; [ -e /all/part/moved/file ]"#;
    let writer = r#"
cd /part; sleep 1
[ "$(cat setting)" = private ]
printf more >>kept; rm gone; printf new >draft; mv draft replaced; mkdir folder; printf inner >folder/file
sleep 2; mv folder moved"#;
    TestImage::new().script("reader", reader).script("writer", writer).save(&dir, "box", json!({}));
    for name in ["kept", "gone", "replaced", "setting"] {
        dir.write(&format!("all/part/{name}"), "host");
    }
    dir.write("setting", "private");
    let services = "
  job: {image: box, command: /reader, volumes: [TOOLS, ./all:/all:ro]}
  writer: {image: box, command: /writer, volumes: [TOOLS, ./all/part:/part, ./setting:/part/setting]}";
    has(&run_job(&dir, services).exits(0).err, &["no fault strikes the shared volumes: ./all "]);
    assert_eq!(dir.read("all/part/gone"), "host");
}

#[test]
fn locks_mappings_and_sockets_cross_a_shared_volume_and_end_with_their_machine() {
    let Some(dir) = dir("shared-locks") else { return };
    TestImage::new().file("volume/file", "-").file("sharing.py", include_str!("sharing.py")).save(
        &dir,
        "box",
        json!({}),
    );
    let services = "
  holder: {image: box, command: /usr/bin/python3 -S sharing.py holder, volumes: &both [TOOLS, both:/volume]}
  waiter:
    image: box
    command: sh -ec 'sleep 0.2; exec /usr/bin/python3 -S sharing.py waiter'
    volumes: *both
volumes: {both: }";
    let keys = "fault = [{ kind = 'crash', at = '3s', target = 'holder', restart-after = '1s' }]";
    write(&dir, services, keys);
    has(&dir.line("run s.toml").exits(0).out, &["waiter-1 exited with status 0"]);
}

#[test]
fn a_volume_is_a_mount_point_and_a_fault_finds_its_files() {
    let Some(dir) = dir("mount-points") else { return };
    let server = r#"
echo x | tee /outside /data/inner/file /one; sync
if ln /outside /data/link || rm /one || mv /data /moved || mv /above /moved; then exit 2; fi
exec sleep 100"#;
    TestImage::new().script("server", server).save(&dir, "box", json!({}));
    let services = "  db: {image: box, command: /server, volumes: [TOOLS, /data, /data/inner, ./typo:/above/own, ./store.py:/one]}";
    write(
        &dir,
        services,
        "faults = 'any'\nfault = [{ kind = 'lost-file', at = '1s', restart-after = '1s', files = '/data/inner/*' }]",
    );
    let output = dir.line("run s.toml").exits(0);
    has(&output.out, &["/data/inner/file"]);
    has(&output.err, &["the host lacks ./typo"]);
}
