use std::fmt::Write;

use contract::Rejection;
use contract::kv::{Op, Ret};
use protocols::multi::{Step, Stepped};
use protocols::percolator::PlacementOp;

use super::*;

fn hello(versions: (u32, u32), from: u16, to: u16) -> PeerHello {
    let (cluster, protocol, folder) = ("one".to_owned(), "raft".to_owned(), String::new());
    PeerHello {
        versions,
        cluster,
        protocol,
        nodes: 3,
        sharded: false,
        sql: false,
        from: NodeId(from),
        to: NodeId(to),
        folder,
        start: None,
        saw: None,
    }
}

#[test]
fn handshake_picks_newest_common_version() {
    for (ours, theirs, version) in
        [((1, 1), (1, 2), Some(1)), ((1, 3), (2, 4), Some(3)), ((1, 1), (2, 3), None), ((2, 2), (1, 1), None)]
    {
        let (ours, theirs) = (hello(ours, 1, 2), hello(theirs, 2, 1));
        assert_eq!((ours.agree(&theirs).ok(), theirs.agree(&ours).ok()), (version, version));
    }
}

#[test]
fn handshake_refuses_mismatched_peer_with_reason() {
    let (ours, peer) = (hello(VERSIONS, 1, 2), hello(VERSIONS, 2, 1));
    for (stranger, why) in [
        (
            PeerHello { cluster: "two".to_owned(), ..peer.clone() },
            r#"n1 has the cluster id "one", but n2 has "two""#,
        ),
        (PeerHello { protocol: "zab".to_owned(), ..peer.clone() }, "protocol"),
        (PeerHello { sharded: true, ..peer.clone() }, "--sharded"),
        (PeerHello { sql: true, ..peer.clone() }, "--sql"),
        (PeerHello { nodes: 5, ..peer.clone() }, "node count"),
        (PeerHello { to: NodeId(3), ..peer.clone() }, "n2 expected n3 and met n1"),
    ] {
        assert!(
            ours.agree(&stranger).is_err_and(|said| said.contains(why)),
            "the refusal should mention `{why}`"
        );
    }
}

#[test]
fn corrupt_or_partial_frames_are_not_delivered() {
    let mut frame = Vec::new();
    push(&mut frame, |out| out.extend(b"payload")).expect("the test payload should fit the size limit");
    assert_eq!(payload(&frame, 7), Ok(Some(&b"payload"[..])));
    assert_eq!(payload(&frame[..HEADER_BYTES], 6), Err(WireError::TooLong(7)));
    assert!((0..frame.len()).all(|cut| payload(&frame[..cut], 7) == Ok(None)));
    for bit in 0..frame.len() * 8 {
        let mut damaged = [&frame[..], &[0; 200]].concat();
        damaged[bit / 8] ^= 1 << (bit % 8);
        assert!(payload(&damaged, 200).is_err(), "flipping bit {bit} was not detected");
    }
    assert_eq!(
        Frame::read(&[0, 0], ProtocolKind::Raft).err(),
        Some(WireError::Undecodable),
        "a frame with trailing bytes should be refused"
    );
}

#[test]
fn frame_parser_survives_random_input() {
    for mut random in crate::fuzz::generators(20_000) {
        // Small bytes are valid tags and lengths. The others give huge numbers.
        let bytes: Vec<u8> =
            (0..random.u8(..40)).map(|_| random.u8(..) >> [0, 4, 6, 6, 7][random.usize(..5)]).collect();
        let protocol = ProtocolKind::ALL[random.usize(..ProtocolKind::ALL.len())];
        if let Ok(frame) = Frame::read(&bytes, protocol) {
            line(&frame, protocol);
        }
    }
}

/// A line of the golden file: the frame's bytes in hexadecimal, and its content. Checks the round trip too.
fn line(frame: &Frame, protocol: ProtocolKind) -> String {
    let (mut bytes, mut line) = (Vec::new(), String::new());
    push(&mut bytes, |out| frame.write(out)).expect("the sample frame should fit the size limit");
    let decoded = Frame::read(&bytes[HEADER_BYTES..], protocol).expect("an encoded frame should decode");
    assert_eq!(format!("{decoded:?}"), format!("{frame:?}"));
    bytes.iter().for_each(|byte| write!(line, "{byte:02x}").expect("writing to a String cannot fail"));
    format!("{line} {frame:?}\n")
}

/// One sample line for each variant of a protocol's message. The samples are decoded from seeded random bytes, so
/// moving a field or a variant changes them.
fn messages(protocol: ProtocolKind) -> String {
    let sample = |variant: u8| {
        let mut random = fastrand::Rng::with_seed(variant.into());
        let decoded = (0..10_000).filter_map(|_| {
            let bytes: Vec<_> = [variant].into_iter().chain((0..60).map(|_| random.u8(..3))).collect();
            let mut from = postcard::Deserializer::from_bytes(&bytes);
            let message = protocol.read_message(&mut from).ok()?;
            Some((from.finalize().ok()?.len(), message))
        });
        let longest = decoded.take(20).min_by_key(|(unread, _)| *unread);
        longest.map(|(_, message)| line(&Frame::Message(message), protocol))
    };
    (0..64).filter_map(sample).collect()
}

#[test]
fn wire_version_2_adds_the_position_and_verdicts() {
    let mut bytes = Vec::new();
    Frame::Position(300).write(&mut bytes);
    assert_eq!(bytes, [4, 0xac, 2]);
    let verdicts = [HandshakeMessage::Accepted, HandshakeMessage::Outdated("why".to_owned())];
    let texts = verdicts.map(|verdict| serde_json::to_string(&verdict).expect("a verdict should serialize"));
    assert_eq!(texts, [r#""accepted""#, r#"{"outdated":"why"}"#]);
}

#[test]
fn wire_version_3_adds_the_directory() {
    let mut bytes = Vec::new();
    Frame::Directory(Directory::of_founders(&[([127, 0, 0, 1], 300).into()])).write(&mut bytes);
    assert_eq!(bytes, [5, 0, 1, 1, 0, 127, 0, 0, 1, 0xac, 2, 1, 0]);
}

#[test]
fn wire_version_3_adds_the_frames_of_a_sharded_store() {
    let (route, client) = (GroupId(0x1_0002), ClientId(5));
    let request = Request { client, seq: 7, op: StoreOp::Placement(PlacementOp::Drain(NodeId(3))) };
    let response = Response { seq: 7, result: Ok(StoreRet::Collecting(true)) };
    for (frame, expected) in [
        (Frame::StoreRequest(GroupId(2), request.into()), &[7, 2, 5, 7, 3, 3, 3][..]),
        (Frame::StoreResponse(GroupId(2), Some(client), response.into()), &[8, 2, 1, 5, 7, 0, 3, 1]),
        (Frame::Reset(route), &[9, 0x82, 0x80, 4]),
        (Frame::ResetSeen(route), &[10, 0x82, 0x80, 4]),
    ] {
        let mut bytes = Vec::new();
        frame.write(&mut bytes);
        assert_eq!(bytes, expected, "{}", line(&frame, ProtocolKind::Raft));
    }
}

/// Other builds rely on these bytes. If they must change, that is a new version beside this one.
#[test]
fn wire_version_1_matches_golden_bytes() {
    let (key, value) = (contract::Bytes::from("k"), contract::Bytes::from("v"));
    let steps = [
        Op::Get { key: key.clone() },
        Op::Put { key: key.clone(), value: value.clone() },
        Op::Append { key: key.clone(), value: value.clone() },
        Op::Delete { key: key.clone() },
        Op::Cas { key: key.clone(), expected: Some(key.clone()), value: value.clone() },
    ];
    let steps = steps
        .map(Step::Kv)
        .into_iter()
        .chain([Step::Length(key.clone()), Step::Keys { from: key, limit: 9 }]);
    let results = [Ret::Done, Ret::Value(Some(value.clone())), Ret::Swapped(true)].map(Stepped::Kv);
    let results = results.into_iter().chain([Stepped::Length(Some(3)), Stepped::Keys(vec![value])]);
    let outcomes =
        [Outcome::Done(results.collect()), Outcome::ValueTooLarge, Outcome::AnswerTooLarge].map(Ok);
    let not_leader = Rejection::NotLeader { leader: Some(NodeId(2)) };
    let rejections = [not_leader, Rejection::Overloaded, Rejection::Lost, Rejection::Stale].map(Err);
    // Only `Frame::Message` is encoded differently by each protocol, so any protocol will do for the frames below.
    let line = |frame| line(&frame, ProtocolKind::Raft);
    let mut text = line(Frame::Ping);
    text += &line(Frame::Request(Request { client: ClientId(1024), seq: 7, op: Multi(steps.collect()) }));
    for result in outcomes.into_iter().chain(rejections) {
        text += &line(Frame::Response(ClientId(1024), Response { seq: 7, result }));
    }
    for protocol in crate::PROTOCOLS {
        text += &format!("\n{}\n{}", protocol.name, messages(protocol.kind));
    }
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/wire-1.txt");
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        std::fs::write(path, &text).expect("tests/wire-1.txt should be writable");
    }
    assert_eq!(text, std::fs::read_to_string(path).expect("tests/wire-1.txt should be readable"));
}
