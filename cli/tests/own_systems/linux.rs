//! The Linux that programs see: the order of its folders, and its date.

use std::collections::BTreeSet;

use super::{run, scenario, write};
use crate::binaries::has;
use crate::command::TestDir;

/// The rest of each line that a machine prints after `> `, in the run of a seed.
fn answers(dir: &TestDir, seed: u32) -> Vec<String> {
    dir.line(&format!("run s.toml --seed {seed} --shiviz log")).exits(0);
    dir.read("log").lines().filter_map(|line| Some(line.split_once("s > ")?.1.to_owned())).collect()
}

#[test]
fn each_seed_and_machine_draws_an_order_of_folders_that_outlasts_a_crash() {
    let keys = "service.a = { command = 'sh list.sh', replicas = 2 }\nfaults = 'any'
        fault = [{ kind = 'crash', target = 'a-1', at = '1s', restart-after = '1ms' }]";
    let Some(dir) = scenario("folder-order", keys) else { return };
    for name in 1..=9 {
        dir.write(&format!("part-{name}"), "");
    }
    let list = r#"for folder in /data /tmp; do (cd $folder; touch $(seq -f part-%g 9)); done; sync
        for folder in /data /tmp "${0%/*}"; do echo '>' $(hostname) $(ls -U $folder | grep part); done; sleep 1000"#;
    dir.write("list.sh", list);
    let mut orders = BTreeSet::new();
    for seed in 0..2 {
        let lines = answers(&dir, seed);
        assert_eq!(lines.len(), 9, "{lines:?}");
        let of_machines = BTreeSet::from_iter(lines);
        assert_eq!(of_machines.len(), 2, "each machine should keep one order: {of_machines:?}");
        orders.extend(of_machines.iter().map(|line| line.split_once(' ').unwrap().1.to_owned()));
    }
    assert_eq!(orders.len(), 4, "{orders:?}");
}

#[test]
fn a_position_in_a_folder_outlasts_changes_and_its_opening() {
    let Some(dir) = scenario("folder-position", "test.run = 'python3 -S seek.py'") else { return };
    let seek = "
import ctypes, os, struct
def read(folder, size):
    buffer = ctypes.create_string_buffer(size)
    rest = ctypes.CDLL(None).getdents64(folder, buffer, size)
    data = buffer.raw[:rest]
    while data:
        _, position, length = struct.unpack_from('QqH', data)
        yield data[19:length].split(b'\\0')[0].decode(), position
        data = data[length:]
for name in range(40): open(f'old{name}', 'w').close()
whole = list(read(os.open('.', 0), 9000))
seen, position = whole[:20], whole[19][1]
for name, _ in seen[2:12]: os.remove(name)
for name in range(40): open(f'new{name}', 'w').close()
again = os.open('.', 0)
os.lseek(again, position, 0)
rest = [line for _ in range(50) for line in read(again, 100) if line[0].startswith('old')]
assert rest == whole[20:], rest";
    dir.write("seek.py", seek);
    dir.line("run s.toml").exits(0);
}

#[test]
fn only_the_folders_that_a_shared_set_up_has_listed_keep_its_order() {
    let Some(dir) = scenario("folder-set-up", "") else { return };
    let setup = "mkdir listed other; ls other; for name in $(seq 9); do touch listed/$name other/$name; done
        echo '>' $(ls -U listed)";
    dir.write("setup.sh", setup);
    dir.write("serve.sh", "echo '>' $(ls -U listed); echo '>' $(ls -U other); sleep 1000");
    write(
        &dir,
        "service.a = { setup = 'sh setup.sh', command = 'sh serve.sh' }\nfaults = 'any'
        fault = [{ kind = 'crash', target = 'a-1', at = '1s', restart-after = '1ms' }]",
    );
    let [one, two] = [1, 2].map(|seed| answers(&dir, seed));
    for lines in [&one, &two] {
        let [in_set_up, listed, other, listed_later, other_later] = &lines[..] else { panic!("{lines:?}") };
        assert_eq!([listed, listed_later, other_later], [in_set_up, in_set_up, other]);
    }
    assert_ne!(one[2], two[2]);
}

#[test]
fn the_clock_the_files_and_a_shared_set_up_agree_with_the_start_date() {
    let Some(dir) = scenario("date", "") else { return };
    let show = r#"booted=$(sed -n 's/^btime //p' /proc/stat)
        echo '>' $(date +%s) $((booted + 1000)) $(stat -L -c %Y made "$0" /etc/hosts /usr /proc/stat /dev/stdin)
        sleep 1000"#;
    dir.write("show.sh", show);
    for (given, seconds) in [
        ("", "1700000000"),
        ("clock.start = 2028-03-01", "1835481600"),
        ("clock.start = '2000-02-29'", "951782400"),
        ("clock.start = 2100-12-31T23:30:05-02:00", "4133986205"),
        ("clock.start = '1971-01-01 00:01:00'", "31536060"),
    ] {
        write(&dir, &format!("service.a = {{ setup = 'touch made', command = 'sh show.sh' }}\n{given}"));
        assert_eq!(answers(&dir, 0), [[seconds; 8].join(" ")], "{given}");
    }
    for (wrong, error) in [
        ("'today'", "another run on another day"),
        ("'2027-02-29'", "is no date"),
        ("12:00:00", "has no date"),
        ("1970-01-01", "from 1971 to 2100"),
        ("2027", "expected a date such as"),
    ] {
        has(&run(&dir, &format!("test.run = 'true'\nclock.start = {wrong}")).exits(2).err, &[error]);
    }
}

#[test]
fn a_complaint_about_a_certificate_points_to_the_start_date_unless_the_run_passes() {
    let Some(dir) = scenario("certificate", "") else { return };
    dir.write("tls.sh", "echo 'verify failed: certificate is not yet valid' >&2; seq 20; exit $1");
    let hint = ["is not yet valid", "November 2023", "`clock.start`"];
    has(&run(&dir, "test.run = 'sh tls.sh 1'").exits(1).out, &hint);
    has(&dir.line("sweep s.toml --seeds 0..1 --jobs 1").exits(1).out, &hint);
    let probe = "service.a = { command = 'sleep 1000', ready = { command = 'sh tls.sh 1' } }";
    has(&run(&dir, probe).exits(3).out, &hint);
    let set_up = "service.a = { setup = 'sh tls.sh 0', command = 'sleep 1000' }\ntest.run = 'false'";
    has(&run(&dir, set_up).exits(1).out, &hint);
    assert!(!run(&dir, "test.run = 'sh tls.sh 0'").exits(0).out.contains("clock.start"));
}

#[test]
fn a_new_scenario_starts_after_the_files_that_exist_were_made() {
    let Some(dir) = scenario("new-date", "") else { return };
    dir.run(&["new", "t", "--command", "true"]).exits(0);
    let text = dir.read("t/scenario.toml");
    let start = text.lines().find(|line| line.starts_with("start = ")).expect("the scenario has a date");
    write(&dir, &format!("test.run = 'date \"+> %s\"'\nclock.{start}"));
    let made = std::os::unix::fs::MetadataExt::mtime(&dir.0.join("server.py").metadata().unwrap());
    let ahead = answers(&dir, 0)[0].parse::<i64>().unwrap() - made;
    assert!((0..2 * 86_400).contains(&ahead), "{ahead}");
}
