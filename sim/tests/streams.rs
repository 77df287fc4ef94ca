//! The guarantees of streams: order, no gap within a connection, and notice of a disconnection.

use std::time::Duration;

use contract::{Address, Env, NodeId, Seed, StreamId, Time, WireSize};
use seedbed_sim::config::{Latency, Links, NetConfig, WorldSettings};
use seedbed_sim::fault::Pause;
use seedbed_sim::{Blocking, Event, Fault, World, WorldConfig};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct NumberMessage(u64);

impl WireSize for NumberMessage {
    fn wire_size(&self) -> usize {
        8
    }

    /// Numbers from 10 000 on go over another stream.
    fn stream(&self) -> StreamId {
        StreamId(u32::from(self.0 >= 10_000))
    }
}

const ONE: NodeId = NodeId(1);
const TWO: NodeId = NodeId(2);

fn ms(number: u64) -> Duration {
    Duration::from_millis(number)
}

fn world(seed: u64, loss: f64) -> World<NumberMessage> {
    let latency = Latency::Exponential { mean: ms(2) };
    let net = NetConfig {
        loss,
        reorder: 0.1,
        reorder_by: ms(10),
        duplicate: 0.1,
        ..NetConfig::with_latency(latency)
    };
    World::new(&WorldConfig { seed: Seed(seed), nodes: 3, net, ..WorldConfig::default() })
}

fn all(world: &World<NumberMessage>, until: Time) -> Vec<Event<NumberMessage>> {
    std::iter::from_fn(|| world.next(until)).collect()
}

fn disconnect(at: NodeId, peer: NodeId) -> Event<NumberMessage> {
    Event::Disconnect { at: at.into(), peer: peer.into(), stream: StreamId(0) }
}

fn numbers(events: &[Event<NumberMessage>], to: NodeId) -> Vec<u64> {
    let number = |event: &Event<NumberMessage>| match event {
        Event::Message { to: Address::Node(receiver), message, .. } if *receiver == to => Some(message.0),
        _ => None,
    };
    events.iter().filter_map(number).collect()
}

/// Messages in both directions arrive once and in order, although links lose, reorder and duplicate.
#[test]
fn stream_delivers_all_messages_in_order() {
    for seed in 0..20 {
        let world = world(seed, 0.2);
        let mut events = Vec::new();
        for i in 0..200 {
            world.env(ONE).send_stream(TWO.into(), NumberMessage(i));
            world.env(TWO).send_stream(ONE.into(), NumberMessage(1000 + i));
            events.extend(all(&world, Time(i * 1_000_000)));
        }
        events.extend(all(&world, Time::FAR));
        assert_eq!(numbers(&events, TWO), (0..200).collect::<Vec<_>>(), "seed {seed}");
        assert_eq!(numbers(&events, ONE), (1000..1200).collect::<Vec<_>>(), "seed {seed}");
        assert_eq!(world.stats().disconnects, 0);
        assert!(world.stats().segments_resent > 20);
    }
}

/// Three later segments reveal a loss, which then costs a few round trips instead of 200 ms. The last segments have
/// too few successors, so they may wait for the timeout.
#[test]
fn fast_retransmit_avoids_the_retransmission_timeout() {
    let mut slow = 0;
    for seed in 0..20 {
        let world = world(seed, 0.1);
        let mut sent = Vec::new();
        let mut events = Vec::new();
        let mut latest = Duration::ZERO;
        for i in 0..400 {
            let now = world.now();
            sent.push(now);
            world.env(ONE).send_stream(TWO.into(), NumberMessage(i));
            while let Some(event) = world.next(Time((i + 1) * 1_000_000)) {
                if let Event::Message { message: NumberMessage(number), .. } = &event {
                    latest = latest.max(world.now().since(sent[*number as usize]));
                }
                events.push(event);
            }
        }
        events.extend(all(&world, Time::FAR));
        assert_eq!(numbers(&events, TWO), (0..400).collect::<Vec<_>>(), "seed {seed}");
        slow += usize::from(latest > ms(100));
    }
    assert!(slow < 5, "fewer than 5 of 20 runs should wait for a retransmission timeout, but {slow} did");
}

#[test]
fn short_partition_delays_and_long_partition_disconnects() {
    let world = world(1, 0.0);
    world.env(ONE).send_stream(TWO.into(), NumberMessage(0));
    assert_eq!(numbers(&all(&world, Time(1_000_000_000)), TWO), [0]);
    let cut = world.block(&[Links::at(ONE)], Blocking::Drop);
    world.env(ONE).send_stream(TWO.into(), NumberMessage(1));
    assert_eq!(all(&world, Time(2_000_000_000)), []);
    world.heal(cut);
    assert_eq!(
        numbers(&all(&world, Time(5_000_000_000)), TWO),
        [1],
        "the segment should be retransmitted after the partition heals"
    );

    let cut = world.block(&[Links::at(ONE)], Blocking::Drop);
    world.env(ONE).send_stream(TWO.into(), NumberMessage(2));
    world.env(ONE).send_stream(TWO.into(), NumberMessage(3));
    assert_eq!(
        all(&world, Time(60_000_000_000)),
        [disconnect(ONE, TWO)],
        "the sender should get exactly one disconnect"
    );
    world.heal(cut);
    world.env(ONE).send_stream(TWO.into(), NumberMessage(4));
    let events = all(&world, Time::FAR);
    assert_eq!(
        events[0],
        disconnect(TWO, ONE),
        "the receiver should see the old connection's disconnect before any new message"
    );
    assert_eq!(numbers(&events, TWO), [4], "messages of the old connection should never arrive");
}

#[test]
fn process_kill_resets_connections_but_power_loss_does_not() {
    for power_loss in [false, true] {
        let world = world(2, 0.0);
        world.env(ONE).send_stream(TWO.into(), NumberMessage(0));
        assert_eq!(all(&world, Time(1_000_000_000)).len(), 1);
        if power_loss {
            drop(world.crash(TWO).to_string())
        } else {
            world.kill(TWO)
        }
        let events = all(&world, Time(2_000_000_000));
        assert_eq!(events, if power_loss { vec![] } else { vec![disconnect(ONE, TWO)] });
        world.restart(TWO);
        world.env(ONE).send_stream(TWO.into(), NumberMessage(1));
        let events = all(&world, Time(4_000_000_000));
        // A power loss sends no reset, so node 1 sent this message on the old connection. The restarted node 2 drops
        // the message and resets that connection.
        assert_eq!(events.contains(&disconnect(ONE, TWO)), power_loss);
        assert_eq!(numbers(&events, TWO), if power_loss { vec![] } else { vec![1] });
        world.env(ONE).send_stream(TWO.into(), NumberMessage(2));
        assert_eq!(numbers(&all(&world, Time::FAR), TWO), [2]);
    }
}

/// The way back is cut while a message arrives, before or after its receiver has lost power.
#[test]
fn sender_resends_until_the_reset_of_a_dead_connection_arrives() {
    for (resends, is_delivered) in [(true, true), (true, false), (false, true), (false, false)] {
        let mut settings = WorldSettings::default();
        settings.resends_until_reset = resends;
        let world = World::with_settings(&WorldConfig { nodes: 2, ..WorldConfig::default() }, &settings);
        let reboot = || {
            world.crash(TWO);
            world.restart(TWO);
        };
        world.env(ONE).send_stream(TWO.into(), NumberMessage(0));
        assert_eq!(numbers(&all(&world, Time(1_000_000_000)), TWO), [0]);
        let cut = world.block(&[Links::one_way(TWO, ONE)], Blocking::Drop);
        if !is_delivered {
            reboot();
        }
        world.env(ONE).send_stream(TWO.into(), NumberMessage(1));
        assert_eq!(all(&world, Time(2_000_000_000)).len(), usize::from(is_delivered));
        if is_delivered {
            reboot();
        }
        assert_eq!(all(&world, Time(3_000_000_000)), []);
        world.heal(cut);
        // The reset must come well before the sender would give up.
        let expected = Vec::from_iter(resends.then(|| disconnect(ONE, TWO)));
        assert_eq!(all(&world, Time(6_000_000_000)), expected, "delivered: {is_delivered}");
    }
}

/// The closing side gets no disconnect. Its peer gets one, before any message of the next connection.
#[test]
fn closed_stream_reconnects_on_the_next_send() {
    for (seed, reset_is_lost) in (0..40).map(|seed| (seed, seed % 2 == 1)) {
        let world = world(seed, 0.0);
        let (one, two) = (world.env(ONE), world.env(TWO));
        one.close_stream(TWO.into(), StreamId(0));
        one.send_stream(TWO.into(), NumberMessage(0));
        assert_eq!(
            numbers(&all(&world, Time(1_000_000_000)), TWO),
            [0],
            "closing an unopened stream should have no effect"
        );
        one.send_stream(TWO.into(), NumberMessage(1));
        two.send_stream(ONE.into(), NumberMessage(10));
        let cut = reset_is_lost.then(|| world.block(&[Links::one_way(ONE, TWO)], Blocking::Drop));
        one.close_stream(TWO.into(), StreamId(0));
        one.close_stream(TWO.into(), StreamId(0));
        cut.into_iter().for_each(|cut| world.heal(cut));
        one.send_stream(TWO.into(), NumberMessage(2));
        let events = all(&world, Time::FAR);
        let disconnect_at = events
            .iter()
            .position(|event| *event == disconnect(TWO, ONE))
            .expect("the peer should get a disconnect");
        assert!(numbers(&events[..disconnect_at], TWO).iter().all(|number| *number == 1), "seed {seed}");
        assert_eq!(numbers(&events[disconnect_at..], TWO), [2], "seed {seed}");
        assert!(numbers(&events, ONE).is_empty(), "the peer's messages in flight should be lost");
        assert_eq!(world.stats().disconnects, 1, "seed {seed}");
    }
}

#[test]
fn closing_one_stream_leaves_the_others_intact() {
    for seed in 0..20 {
        let world = world(seed, 0.2);
        let (one, two) = (world.env(ONE), world.env(TWO));
        for number in 0..10 {
            one.send_stream(TWO.into(), NumberMessage(number));
            one.send_stream(TWO.into(), NumberMessage(10_000 + number));
            two.send_stream(ONE.into(), NumberMessage(10_000 + number));
        }
        one.close_stream(TWO.into(), StreamId(0));
        let events = all(&world, Time::FAR);
        let others: Vec<u64> = (10_000..10_010).collect();
        let of_the_other = |to| numbers(&events, to).into_iter().filter(|number| *number >= 10_000);
        assert_eq!(of_the_other(TWO).collect::<Vec<_>>(), others, "seed {seed}");
        assert_eq!(of_the_other(ONE).collect::<Vec<_>>(), others, "seed {seed}");
        assert!(
            events
                .iter()
                .filter(|event| matches!(event, Event::Disconnect { .. }))
                .all(|e| *e == disconnect(TWO, ONE))
        );
    }
}

/// A paused process's messages are lost until it learns of the disconnect, even if its peer has opened a new
/// connection. It uses the new connection after the notice, or after it closes the stream itself.
#[test]
fn messages_sent_before_the_sender_learns_of_a_disconnect_are_lost() {
    for (seed, gives_up) in (0..40).map(|seed| (seed, seed % 2 == 1)) {
        let world = world(seed, 0.0);
        let one = world.env(ONE);
        one.send_stream(TWO.into(), NumberMessage(0));
        assert_eq!(numbers(&all(&world, Time(1_000_000_000)), TWO), [0]);
        let pause = world.inject(&Fault::Pause(Pause { node: ONE, clock_stops: false }));
        world.kill(TWO);
        world.restart(TWO);
        world.env(TWO).send_stream(ONE.into(), NumberMessage(10));
        assert!(all(&world, Time(2_000_000_000)).is_empty(), "a paused node should receive no events");
        one.send_stream(TWO.into(), NumberMessage(1));
        if gives_up {
            one.close_stream(TWO.into(), StreamId(0));
            one.send_stream(TWO.into(), NumberMessage(2));
        }
        world.recover(pause);
        let events = all(&world, Time(3_000_000_000));
        assert_eq!(numbers(&events, TWO), if gives_up { vec![2] } else { vec![] }, "seed {seed}");
        assert_eq!(numbers(&events, ONE), [10], "seed {seed}");
        assert_eq!(events.first() == Some(&disconnect(ONE, TWO)), !gives_up, "seed {seed}");
        assert_eq!(world.stats().disconnects, u64::from(!gives_up), "seed {seed}");
        one.send_stream(TWO.into(), NumberMessage(3));
        assert_eq!(numbers(&all(&world, Time::FAR), TWO), [3], "seed {seed}");
    }
}

/// Mixes crashes, kills and cuts. The numbers that arrive between two disconnects must be consecutive.
#[test]
fn messages_within_one_connection_have_no_gaps() {
    for seed in 0..50 {
        let world = world(seed, 0.1);
        let (mut expected, mut arrived) = (None, 0);
        let mut cut = None;
        for i in 0..400_u64 {
            match (seed * 31 + i * 7) % 97 {
                0 => drop(world.crash(TWO).to_string()),
                1 => world.kill(TWO),
                2..8 => world.restart(TWO),
                9 => world.env(ONE).close_stream(TWO.into(), StreamId(0)),
                8 if cut.is_none() => {
                    cut = Some(world.block(&[Links::one_way(ONE, TWO)], Blocking::HoldInFlight))
                }
                20 => cut.take().into_iter().for_each(|cut| world.heal(cut)),
                _ => {}
            }
            world.env(ONE).send_stream(TWO.into(), NumberMessage(i));
            for event in all(&world, Time((i + 1) * 60_000_000)) {
                match event {
                    Event::Message { message: NumberMessage(number), .. } => {
                        assert!(
                            expected.is_none_or(|next| next == number),
                            "seed {seed}: received {number}, but expected {expected:?}"
                        );
                        expected = Some(number + 1);
                        arrived += 1;
                    }
                    Event::Disconnect { .. } => expected = None,
                    other => unreachable!("unexpected event {other:?}"),
                }
            }
            if !world.is_up(TWO) {
                expected = None;
            }
        }
        assert!(arrived > 20, "seed {seed}: only {arrived} messages arrived");
    }
}
