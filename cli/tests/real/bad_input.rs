//! Clients and peers that misbehave are refused, or bounded. `--nocapture` prints the memory that each case takes.

use std::io::Write;
use std::net::{Shutdown, TcpStream};

use contract::NodeId;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use super::{N1, RawClient, TestCluster, eventually, launch, request};

const MIB: usize = 1 << 20;

/// The server still serves, and has never held more than `most` MiB.
fn assert_unharmed(servers: &TestCluster, what: &str, most: u64) {
    assert_eq!(servers.client(N1).call("SET still alive"), "+OK");
    let peak = servers.peak(N1);
    println!("{what}: {peak} MiB");
    assert!(peak <= most, "{what}: peak memory of {peak} MiB exceeds {most} MiB");
}

/// Raises this process's limit on open files, and returns it.
fn open_files() -> u64 {
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })
        .expect("raising the file limit to the hard limit should succeed");
    maximum.unwrap_or(u64::MAX)
}

#[test]
fn malformed_and_oversized_requests_get_protocol_errors() {
    let servers = TestCluster::start("garbage", 1, "");
    for (input, reply) in [
        (&b"*1\r\n$9999999999\r\n"[..], "-ERR Protocol error: a request may have 4194304 bytes at most\r\n"),
        (b"*9999999999\r\n", "-ERR Protocol error: invalid multibulk length"),
        (b"*1\r\n:1\r\n", "-ERR Protocol error: expected '$', got ':'\r\n"),
        (&[b'x'; 10_000], "-ERR Protocol error: too big inline request\r\n"),
        (b"POST / HTTP/1.1\r\nHost: here\r\n\r\nSET page wrote\r\n", "-ERR this is not an HTTP server\r\n"),
        (b"MULTI\r\nSET page wrote\r\nEXEC\r\nQUIT\r\n", "-ERR transactions are not supported"),
        (b"\xffSBpeer\n\xff\xff\xff\xff\0\0\0\0", ""),
    ] {
        let said = servers.client(N1).send(input).rest();
        assert!(said.starts_with(reply), "{said}");
    }
    let mut client = servers.client(N1);
    assert_eq!(client.call("EXISTS page"), ":0");
    let mut random = 1_u64;
    for _ in 0..300 {
        let mut byte = || {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (random >> 56) as u8
        };
        let mut client = servers.client(N1);
        client.send(&Vec::from_iter((0..2000).map(|_| byte())));
        let _ = client.0.get_ref().shutdown(Shutdown::Write);
        client.rest();
    }
    assert_unharmed(&servers, "garbage", 40);
}

#[test]
fn every_engine_enforces_key_and_value_size_limits() {
    for (engine, _) in testbed::storage::any::NAMES {
        let mut servers = TestCluster::start(&format!("largest-{engine}"), 1, &format!("--engine {engine}"));
        let (key, value, mut client) = ("k".repeat(4000), "v".repeat(MIB), servers.client(N1));
        assert_eq!(client.call(&format!("SET {key} {value}")), "+OK");
        for (command, what) in [
            (format!("SET {key}k v"), "a key"),
            (format!("MSET new 1 k {value}v"), "a value"),
            (format!("APPEND {key} v"), "a value"),
            (format!("MGET {key} {key} {key} {key} {key}"), "a reply"),
        ] {
            assert!(client.call(&command).starts_with(&format!("-ERR {what} may have")), "{what}");
        }
        servers.cluster.kill(&[N1]);
        servers.restart("");
        assert!(servers.client(N1).call(&format!("GET {key}")) == value, "{engine}");
        assert_eq!(servers.client(N1).call("EXISTS new k"), ":0");
    }
}

#[test]
fn incomplete_large_requests_use_bounded_memory() {
    let servers = TestCluster::start("halves", 1, "");
    let whole = request(&[b"SET", b"half", &vec![b'v'; MIB]]);
    let half = |_| {
        let mut stream =
            TcpStream::connect(servers.cluster.address(N1)).expect("the server should accept a connection");
        stream.set_nonblocking(true).expect("making the socket non-blocking should succeed");
        let _ = stream.write_all(&whole[..whole.len() - 10]);
        stream
    };
    let halves: Vec<_> = (0..300).map(half).collect();
    assert_unharmed(&servers, "300 unfinished requests of 1 MiB", 80);
    drop(halves);
    assert_eq!(servers.client(N1).call("EXISTS half"), ":0");
    assert_eq!(
        servers.client(N1).send(&whole).reply(),
        "+OK",
        "closing the connections should free their buffers"
    );
}

#[test]
fn slow_readers_are_evicted_and_others_are_served() {
    let servers = TestCluster::start("slow", 1, "--metrics 127.0.0.1:0");
    let value = "v".repeat(MIB);
    assert_eq!(servers.client(N1).call(&format!("SET big {value}")), "+OK");
    let slow = |_| {
        let mut client = servers.client(N1);
        client.send(&b"GET big\r\n".repeat(100));
        client
    };
    let _slow: Vec<_> = (0..200).map(slow).collect();
    let log = servers.log(N1);
    let metrics = log
        .split("http://")
        .nth(1)
        .and_then(|rest| rest.split('/').next())
        .expect("the log should have the metrics address");
    eventually("over half of the slow clients are evicted", || {
        let page = RawClient::of(metrics.parse().expect("the metrics address should parse"))
            .send(b"GET /metrics HTTP/1.1\r\n\r\n")
            .rest();
        assert!(page.starts_with("HTTP/1.1 200 OK\r\n") && page.ends_with("# EOF\n"), "{page}");
        let evicted = page.lines().find_map(|line| line.strip_prefix("seedbed_evicted_clients_total "));
        evicted
            .expect("the metrics should count evicted clients")
            .parse::<u32>()
            .expect("the eviction count should be a number")
            > 100
    });
    assert!(servers.client(N1).call("GET big") == value);
    assert_unharmed(&servers, "200 clients that each leave 100 MiB unread", 160);
}

#[test]
fn idle_connections_use_little_memory_and_obey_max_clients() {
    // Leave 2500 file descriptors for the other tests in this process.
    let count = open_files().saturating_sub(2500).clamp(100, 10_000) as usize;
    let servers = TestCluster::start("idle", 1, &format!("--max-clients {count}"));
    let idle = || {
        let mut client = servers.client(N1);
        (client.call("PING") == "+PONG").then_some(client)
    };
    let mut clients: Vec<_> = std::iter::repeat_with(idle).take(2 * count).flatten().take(count).collect();
    assert_eq!(clients.len(), count);
    assert_eq!(servers.client(N1).call("PING"), "-ERR max number of clients reached");
    assert_eq!(clients[0].call("SET a b"), "+OK");
    clients.truncate(count - 10);
    eventually("the server accepts a client again", || idle().is_some());
    assert_unharmed(&servers, &format!("{count} idle connections"), 80);
}

#[test]
fn client_limit_does_not_block_peer_connections() {
    let (mut servers, n2) = (TestCluster::unstarted("full", 2), NodeId(2));
    servers.cluster.start(n2, &launch("--max-clients 1")).expect("the server should start");
    eventually("n2 listens", || servers.log(n2).contains("listening"));
    let mut only = servers.client(n2);
    assert_eq!(only.call("PING"), "+PONG");
    servers.cluster.start(N1, &launch("")).expect("the server should start");
    assert_eq!(only.call("SET a b"), "+OK");
}

fn frame(payload: &[u8]) -> Vec<u8> {
    let length = (payload.len() as u32).to_le_bytes();
    [&length, &crc32c::crc32c(&[&length, payload].concat()).to_le_bytes(), payload].concat()
}

/// This test plays n1, from the description in `docs/reference/wire.md`.
#[test]
fn peer_with_bad_handshake_or_frame_is_disconnected() {
    let (mut servers, n2) = (TestCluster::unstarted("peer", 2), NodeId(2));
    servers.cluster.start(n2, &launch("")).expect("the server should start");
    eventually("n2 listens", || servers.log(n2).contains("listening"));
    let greet = |cluster: &str, versions: [u32; 2], from: u16, then: &[u8]| {
        let hello = serde_json::json!({ "hello": {
            "versions": versions, "cluster": cluster, "protocol": "raft", "nodes": 2, "from": from, "to": 2,
            "folder": "f", "a-later-field": true,
        }});
        servers
            .client(n2)
            .send(&[b"\xffSBpeer\n", &frame(hello.to_string().as_bytes())[..], then].concat())
            .rest()
    };
    assert!(greet("other", [1, 1], 1, b"").contains(r#"{"refused":"n2 has the cluster id \"test\""#));
    assert!(greet("test", [4, 5], 1, b"").contains("wire versions"));
    for from in [0, 2, 9] {
        assert!(greet("test", [1, 1], from, b"").contains("only from lower ids"));
    }
    for (bad, why) in [
        (b"\xff\xff\xff\xff\0\0\0\0".to_vec(), "4294967295 bytes is too long"),
        (b"\x01\0\0\0\0\0\0\0\0".to_vec(), "checksum does not match"),
        (frame(b"\x01\x63"), "does not decode"),
        (frame(&[0; 100])[..50].to_vec(), "it was silent"),
    ] {
        assert!(greet("test", [1, 1], 1, &bad).contains(r#"{"hello":{"versions":[1,3]"#));
        eventually(why, || servers.log(n2).contains(why));
    }
    // From version 2 on, the node that connects can refuse the other and say why.
    let verdict = [b"\xffSBpeer\n", &frame(br#"{"refused":"for a reason"}"#)[..]].concat();
    assert!(greet("test", [1, 7], 1, &verdict).ends_with(r#""accepted""#));
    eventually("n2 logs the reason", || servers.log(n2).contains("for a reason"));
    assert_eq!(servers.client(n2).call("PING"), "+PONG");
    assert!(servers.log(n2).contains(r#"but n1 has "other""#));
}

/// `--data` is a file. So no server would start even if the loopback check were missing.
#[test]
fn non_loopback_peer_address_is_refused_at_startup() {
    let place = crate::command::TestDir::new("real-exposed");
    let ran =
        place.line("serve --data small.toml --listen 127.0.0.1:0 --id 1 --peers 127.0.0.1:1,192.0.2.1:1");
    assert!(ran.exits(2).err.contains("192.0.2.1:1 is not a loopback address"));
}
