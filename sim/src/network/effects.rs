//! Link effects beyond loss and delay: duplication, corruption, reordering, bandwidth and weather.

use contract::Time;

use super::disturb::LinkDisturbance;
use super::{RngPosition, of_2_32};
use crate::config::{Bandwidth, Latency, NetConfig};
use crate::latency::{LatencySampler, nanos};
use crate::rng::{Keys, Purpose, philox, up_to, wide};

/// What becomes of a message. The numbers are part of the digest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MessageFate {
    Arrives = 0,
    Cut = 1,
    Lost = 2,
    Corrupt = 3,
    /// The queue before the link was full.
    Overflow = 5,
}

/// What the network does to one message.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SendOutcome {
    pub(crate) fate: MessageFate,
    /// In nanoseconds.
    pub(crate) latency: u64,
    pub(crate) tie: u32,
    /// Latency and tie-break of a second copy.
    pub(crate) copy: Option<(u64, u32)>,
}

/// The limits of a transmitter.
#[derive(Clone, Copy, Debug)]
struct BandwidthLimit {
    ps_per_byte: u64,
    /// The longest wait before the queue overflows, in nanoseconds.
    wait_max: u64,
}

impl From<Bandwidth> for BandwidthLimit {
    fn from(bandwidth: Bandwidth) -> Self {
        assert!(bandwidth.bytes_per_second > 0, "a link's bandwidth must be above zero");
        let ps_per_byte = 1_000_000_000_000 / bandwidth.bytes_per_second;
        let wait = u128::from(bandwidth.queue_bytes) * u128::from(ps_per_byte) / 1000;
        Self { ps_per_byte, wait_max: u64::try_from(wait).unwrap_or(u64::MAX) }
    }
}

/// A link's behaviour, in the units of draws.
#[derive(Debug)]
struct LinkParameters {
    latency: LatencySampler,
    loss: u64,
    duplicate: u64,
    corrupt: u64,
    reorder: u64,
    reorder_by: u64,
    transmitter: Option<BandwidthLimit>,
    /// Length in slots, share of bad ones, loss in bad ones, slowdown.
    weather: Option<(u64, u64, u64, f64)>,
    latency_permille: u64,
    latency_extra: u64,
}

/// A link that does more than lose and delay.
#[derive(Debug)]
pub(crate) struct LinkEffects {
    /// The version of the world's disturbances that `rules` reflects. Initially it matches none.
    pub(crate) version: u32,
    rules: LinkParameters,
    pub(crate) stream: RngPosition,
    key: u64,
    weather_key: u64,
    /// When the transmitter is free.
    free: u64,
}

impl LinkEffects {
    pub(crate) fn new(keys: &Keys, entity: u64) -> Self {
        let plain = NetConfig::with_latency(Latency::Constant(std::time::Duration::ZERO));
        Self {
            version: u32::MAX,
            rules: LinkParameters::new(&plain),
            stream: RngPosition { key: keys.key(Purpose::STREAM, entity), slot: 0, ordinal: 0 },
            key: keys.key(Purpose::LINK_MORE, entity),
            weather_key: keys.key(Purpose::WEATHER, entity),
            free: 0,
        }
    }

    pub(super) fn reseed(&mut self, keys: &Keys, entity: u64) {
        self.stream.key = keys.key(Purpose::STREAM, entity);
        self.key = keys.key(Purpose::LINK_MORE, entity);
    }

    /// Rebuilds the rules from a configuration and its disturbances.
    pub(crate) fn rule<'a>(
        &mut self,
        base: &NetConfig,
        disturbances: impl Iterator<Item = &'a LinkDisturbance>,
    ) {
        self.rules = LinkParameters::new(base);
        for disturbance in disturbances {
            self.rules.disturb(disturbance);
        }
    }

    fn is_bad(&self, slot: u64) -> bool {
        self.rules
            .weather
            .is_some_and(|(slots, bad, ..)| u64::from(philox(self.weather_key, slot / slots, 0)[0]) < bad)
    }

    /// The outcome of a message sent now. `draw` is the basic block that every link draws.
    pub(crate) fn pass(
        &mut self,
        now: Time,
        bytes: usize,
        draw: [u32; 4],
        (slot, ordinal): (u64, u64),
    ) -> SendOutcome {
        let wait = self.transmit(now, bytes);
        let is_bad = self.is_bad(slot);
        let rules = &self.rules;
        // Most links only delay or lose messages, and look at no word of the first block.
        let is_calm = !is_bad && rules.corrupt | rules.reorder | rules.duplicate == 0;
        let a = if is_calm { [0; 4] } else { philox(self.key, slot, ordinal << 1) };
        // Only a reordered or duplicated message needs the second block.
        let b = std::cell::LazyCell::new(|| philox(self.key, slot, ordinal << 1 | 1));
        let below = |word: u32, share: u64| u64::from(word) < share;
        let (weather_loss, slowdown) =
            rules.weather.map_or((0, 1.0), |(.., loss, slowdown)| (loss, slowdown));
        let latency = |bits: u64| {
            let mut latency = rules.latency.sample(bits);
            if is_bad {
                latency = (latency as f64 * slowdown) as u64;
            }
            latency.saturating_mul(rules.latency_permille) / 1000 + rules.latency_extra
        };
        let fate = match wait {
            None => MessageFate::Overflow,
            Some(_) if below(draw[0], rules.loss) || is_bad && below(a[3], weather_loss) => MessageFate::Lost,
            Some(_) if below(a[1], rules.corrupt) => MessageFate::Corrupt,
            Some(_) => MessageFate::Arrives,
        };
        let wait = wait.unwrap_or(0);
        let held_up = if below(a[2], rules.reorder) { up_to(rules.reorder_by, wide(b[0], a[3])) } else { 0 };
        let copy = below(a[0], rules.duplicate).then(|| (wait + latency(wide(b[1], b[2])), b[3]));
        SendOutcome { fate, latency: wait + held_up + latency(wide(draw[1], draw[2])), tie: draw[3], copy }
    }

    /// Queues a message. Returns the time until it has left, or `None` if the queue is full.
    fn transmit(&mut self, now: Time, bytes: usize) -> Option<u64> {
        let Some(transmitter) = self.rules.transmitter else { return Some(0) };
        let start = self.free.max(now.0);
        if start - now.0 > transmitter.wait_max {
            return None;
        }
        self.free = start + bytes as u64 * transmitter.ps_per_byte / 1000;
        Some(self.free - now.0)
    }

    pub(crate) fn queued_bytes(&self, now: Time) -> u64 {
        let wait = u128::from(self.free.saturating_sub(now.0));
        self.rules
            .transmitter
            .map_or(0, |transmitter| (wait * 1000 / u128::from(transmitter.ps_per_byte)) as u64)
    }
}

impl LinkParameters {
    fn new(net: &NetConfig) -> Self {
        let weather = net.weather.map(|weather| {
            let slots = (nanos(weather.spell) / super::SLOT).max(1);
            (slots, of_2_32(weather.bad), of_2_32(weather.loss), weather.slowdown)
        });
        Self {
            latency: LatencySampler::new(net.latency),
            loss: of_2_32(net.loss),
            duplicate: of_2_32(net.duplicate),
            corrupt: of_2_32(net.corrupt),
            reorder: of_2_32(net.reorder),
            reorder_by: nanos(net.reorder_by),
            transmitter: net.bandwidth.map(BandwidthLimit::from),
            weather,
            latency_permille: 1000,
            latency_extra: 0,
        }
    }

    fn disturb(&mut self, disturbance: &LinkDisturbance) {
        let add = |share: &mut u64, ppm: u32| {
            *share = (*share + (u64::from(ppm) << 32) / 1_000_000).min(1 << 32);
        };
        add(&mut self.loss, disturbance.loss_ppm);
        add(&mut self.duplicate, disturbance.duplicate_ppm);
        add(&mut self.corrupt, disturbance.corrupt_ppm);
        add(&mut self.reorder, disturbance.reorder_ppm);
        self.reorder_by = self.reorder_by.max(disturbance.reorder_by);
        if disturbance.latency_permille > 0 {
            self.latency_permille = self.latency_permille * u64::from(disturbance.latency_permille) / 1000;
        }
        self.latency_extra += disturbance.latency_extra;
        if let Some(narrow) = disturbance.bandwidth.map(BandwidthLimit::from) {
            let wider = self.transmitter.filter(|own| own.ps_per_byte >= narrow.ps_per_byte);
            self.transmitter = Some(wider.unwrap_or(narrow));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Weather;
    use contract::Seed;
    use std::time::Duration;

    #[test]
    fn links_are_degraded_for_the_configured_fraction_of_time() {
        let mut bad = Vec::new();
        for entity in 0..100 {
            let mut effects = LinkEffects::new(&Keys::new(Seed(5)), 1 << 32 | entity);
            let weather = Weather { spell: Duration::from_millis(100), bad: 0.2, loss: 0.0, slowdown: 10.0 };
            let net = NetConfig {
                weather: Some(weather),
                ..NetConfig::with_latency(Latency::Constant(Duration::ZERO))
            };
            effects.rule(&net, std::iter::empty());
            bad.push((0..200).filter(|spell| effects.is_bad(spell * 100)).count());
        }
        let sum: usize = bad.iter().sum();
        assert!(
            sum.abs_diff(4000) < 200,
            "the links should be degraded in about 4000 time intervals, but were in {sum}: {bad:?}"
        );
    }
}
