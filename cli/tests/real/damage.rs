//! Folders whose files were cut short, or have a flipped bit.

use std::fs;
use std::io::{self, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::Stdio;

use contract::NodeId;

use super::folders::tree;
use super::{N1, TIMEOUT, TestCluster, eventually};
use crate::command::{CommandOutput, TestDir};

const ENGINES: [&str; 5] = ["lsm", "lsm-tiered", "btree", "btree-rollback", "log"];
const ROWS: usize = 60;

/// The length of a file's content without its trailing zeros.
fn used(bytes: &[u8]) -> usize {
    bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1)
}

/// Copies of a file with a cut, or with one flipped bit. `DAMAGE_PLACES` sets the number of places, for a long run.
fn damaged_copies(bytes: &[u8]) -> Vec<(String, Vec<u8>)> {
    let parts =
        std::env::var("DAMAGE_PLACES").map_or(1, |places| places.parse().expect("it should be a number"));
    let used = used(bytes);
    let places = (0..parts).map(|part| used * (2 * part + 1) / (2 * parts)).chain(used.checked_sub(1));
    let copies = |at: usize| {
        let mut flipped = bytes.to_vec();
        flipped[at] ^= 1 << (at % 8);
        [(format!("cut at {at}"), bytes[..at].to_vec()), (format!("flip at {at}"), flipped)]
    };
    places.filter(|at| *at < used).flat_map(copies).collect()
}

fn contents(folder: &Path) -> Vec<(String, Vec<u8>)> {
    let files = tree(folder)
        .into_iter()
        .filter_map(|path| Some((path.to_str()?.to_owned(), fs::read(folder.join(path)).ok()?)));
    // A lock file names its last holder.
    files.filter(|(name, _)| name != "LOCK" && !name.contains("0000000000.")).collect()
}

/// Damages each file of `folder` in turn. `read` must return all data, or be refused with the name of the file.
fn damage_each_file(place: &TestDir, folder: &str, mut read: impl FnMut() -> Result<(), CommandOutput>) {
    let root = place.0.join(folder);
    let sound = contents(&root);
    assert!(sound.len() > 1, "{folder} should have files");
    for (name, bytes) in &sound {
        for (damage, copy) in damaged_copies(bytes) {
            fs::remove_dir_all(&root).expect("the folder should be removed");
            sound.iter().for_each(|(name, bytes)| place.write(&format!("{folder}/{name}"), bytes));
            place.write(&format!("{folder}/{name}"), copy);
            let before = contents(&root);
            let Err(CommandOutput { code, err, .. }) = read() else { continue };
            let file = name.rsplit('/').next().unwrap_or_default();
            // A flip in the seal, the list or the identity may yield the name of another file, or another setting.
            let is_named = err.contains(file) || ["SEAL", "FILES", "NODE"].contains(&file);
            assert!(code == 2 && is_named && err.contains("help: "), "{name}, {damage}: {code}\n{err}");
            // Tables and pages are checked when they are read, which is after recovery.
            let is_checked_late = damage.starts_with("flip") && (file == "data" || file.ends_with(".table"));
            assert!(is_checked_late || contents(&root) == before, "{name}, {damage}: the folder has changed");
        }
    }
}

#[cfg(feature = "sql")]
fn insert_rows(place: &TestDir, flags: &[&str], rows: std::ops::Range<usize>) {
    let inserts = String::from_iter(rows.map(|row| format!("INSERT INTO t VALUES ({row}, 'value {row}');")));
    let script = format!("CREATE TABLE IF NOT EXISTS t (a integer PRIMARY KEY, b text); {inserts}");
    place.run(&[&["sql", "--data", "db", "-c", &script], flags].concat()).exits(0);
}

#[test]
#[cfg(feature = "sql")]
fn closed_database_with_any_damage_is_refused_or_loses_nothing() {
    for engine in ENGINES {
        let place = TestDir::new(&format!("damage-sql-{engine}"));
        // The second open moves the first rows from the log to a table.
        insert_rows(&place, &["--engine", engine], 0..ROWS / 2);
        insert_rows(&place, &[], ROWS / 2..ROWS);
        let select = || place.run(&["sql", "--data", "db", "-c", "SELECT * FROM t ORDER BY a"]);
        let all = String::from_iter((0..ROWS).map(|row| format!("{row:>2} | value {row}\n")));
        damage_each_file(&place, "db", || match select() {
            CommandOutput { code: 0, out, .. } if out.contains(&all) => Ok(()),
            refused => Err(refused),
        });
    }
}

#[test]
#[cfg(feature = "sql")]
fn database_without_a_seal_opens_and_warns_of_a_torn_tail() {
    let place = TestDir::new("damage-sql-unsealed");
    insert_rows(&place, &[], 0..3);
    let (log, mut bytes) =
        contents(&place.0.join("db")).into_iter().find(|(name, _)| name.ends_with(".wal")).expect("a log");
    bytes.truncate(used(&bytes) - 1);
    place.write(&format!("db/{log}"), bytes);
    assert!(place.line("storage verify db").exits(1).out.contains("database, damaged"));
    fs::remove_file(place.0.join("db/SEAL")).expect("the folder should be sealed");
    assert!(place.line("sql --data db -c VACUUM").exits(0).err.contains("cut off the tail of"));
    assert_eq!(place.line("sql --data db -c VACUUM").exits(0).err, "");
}

impl TestCluster {
    fn set_keys(&self, node: NodeId, keys: std::ops::Range<usize>) {
        let mut client = self.client(node);
        keys.for_each(|key| assert_eq!(client.call(&format!("SET k{key} v{key}")), "+OK"));
    }

    /// Starts the only node, and reads all keys. Returns its output if it stops by itself.
    fn read_keys(&self, keys: usize) -> Result<(), CommandOutput> {
        let address = self.cluster.address(N1).to_string();
        let mut command =
            self.place.command(&["serve", "--data", "n1", "--listen", &address, "--stop-with-stdin"]);
        let mut server =
            command.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("seedbed should start");
        let requests = String::from_iter((0..keys).map(|key| format!("GET k{key}\r\n")));
        let expected =
            String::from_iter((0..keys).map(|key| format!("${}\r\nv{key}\r\n", key.to_string().len() + 1)));
        let mut has_all = false;
        eventually("the server answers or stops", || {
            let read = || {
                let mut stream = TcpStream::connect(&address)?;
                stream.set_read_timeout(Some(TIMEOUT))?;
                stream.write_all(format!("{requests}QUIT\r\n").as_bytes())?;
                io::read_to_string(stream)
            };
            let replies = read().unwrap_or_default();
            assert!(!replies.contains("$-1"), "a key is lost: {replies}");
            has_all = replies.starts_with(&expected);
            has_all || server.try_wait().is_ok_and(|status| status.is_some())
        });
        let output = CommandOutput::from(server.wait_with_output().expect("the server should end"));
        if has_all && output.code == 0 { Ok(()) } else { Err(output) }
    }
}

#[test]
fn stopped_server_with_any_damage_is_refused_or_loses_nothing() {
    std::thread::scope(|scope| {
        for (engine, protocol) in ENGINES.into_iter().zip(["raft", "zab", "multi-paxos"].into_iter().cycle())
        {
            scope.spawn(move || {
                let more = format!("--engine {engine} --protocol {protocol}");
                let mut servers = TestCluster::unstarted(&format!("damage-{engine}"), 1);
                for keys in [0..ROWS / 2, ROWS / 2..ROWS] {
                    servers.restart(&more);
                    servers.set_keys(N1, keys);
                    servers.stop(N1);
                }
                damage_each_file(&servers.place, "n1", || servers.read_keys(ROWS));
            });
        }
    });
}

#[test]
fn killed_node_whose_journal_lost_its_end_is_refused() {
    let mut servers = TestCluster::start("damage-journal", 3, "");
    servers.stop(NodeId(3));
    servers.set_keys(N1, 0..100);
    servers.kill_all();
    let n2 = NodeId(2);
    let segment = "journal/0000000001.journal";
    let sound = fs::read(servers.place.0.join("n2").join(segment)).expect("the segment should be readable");
    let cut = sound[..used(&sound) / 2].to_vec();
    let zeroed = [cut.clone(), vec![0; sound.len() - cut.len()]].concat();
    let start = |bytes: &[u8], has_stamps: bool| {
        servers.copy("n2", "copy");
        servers.place.write(&format!("copy/{segment}"), bytes);
        if !has_stamps {
            fs::remove_file(servers.place.0.join("copy/PEERS")).expect("the stamps should exist");
        }
        servers.start_and_stop(n2, "copy")
    };
    let lost = format!("{segment} has lost its last records: ");
    assert!(start(&zeroed, true).exits(2).err.contains(&format!("{lost}this node had flushed more")));
    assert!(
        start(&cut, false).exits(2).err.contains(&format!("{lost}it is shorter than its allocated size"))
    );
    start(&sound[..sound.len() / 2], true).exits(0);
}

#[test]
fn killed_node_whose_engine_lost_a_flush_names_the_damage() {
    for protocol in ["raft", "multi-paxos", "zab"] {
        let more = format!("--protocol {protocol} --sharded --options {{snapshot-entries=20}}");
        let mut servers = TestCluster::start(&format!("damage-engine-{protocol}"), 1, &more);
        // A group of a sharded store flushes its engine after 1 000 entries. Its log is then trimmed.
        servers.set_keys(N1, 0..1100);
        servers.kill_all();
        let files = contents(&servers.place.0.join("n1"));
        let (log, bytes) =
            files.iter().find(|(name, _)| name.starts_with("g1-") && name.ends_with(".wal")).expect("a log");
        servers.place.write(&format!("n1/{log}"), &bytes[..used(bytes) / 4]);
        let said = servers.start_and_stop(N1, "n1").exits(2).err;
        assert!(
            said.contains(log) && said.contains("flushed writes are lost") && said.contains("replace"),
            "{said}"
        );
    }
}
