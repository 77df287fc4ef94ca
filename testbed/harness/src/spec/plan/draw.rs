//! Values that are fixed, or drawn per seed.

use std::time::Duration;

use rand::Rng;
use serde::{Deserialize, Serialize};

/// A value that is fixed, or drawn per seed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Draw<T> {
    /// Always the same.
    Fixed(T),
    /// Drawn uniformly from an inclusive range.
    Range {
        /// The lower bound.
        min: T,
        /// The upper bound.
        max: T,
    },
    /// Drawn uniformly from a non-empty list.
    OneOf(Vec<T>),
}

/// A type that can be drawn from a range.
pub trait Drawable: Copy + PartialOrd {
    /// A value between two bounds, included.
    fn between(min: Self, max: Self, rng: &mut impl Rng) -> Self;
}

impl<T: Drawable> Draw<T> {
    /// Draws one value.
    pub fn draw(&self, rng: &mut impl Rng) -> T {
        match self {
            Self::Fixed(value) => *value,
            Self::Range { min, max } => T::between(*min, *max, rng),
            Self::OneOf(choices) => choices[rng.random_range(0..choices.len())],
        }
    }

    /// Maps the values. `with` must preserve their order.
    pub fn map<U>(&self, with: impl Fn(T) -> U) -> Draw<U> {
        match self {
            Self::Fixed(value) => Draw::Fixed(with(*value)),
            Self::Range { min, max } => Draw::Range { min: with(*min), max: with(*max) },
            Self::OneOf(choices) => Draw::OneOf(choices.iter().map(|choice| with(*choice)).collect()),
        }
    }

    /// Whether a draw can yield this value.
    pub fn may_be(&self, value: T) -> bool {
        match self {
            Self::Fixed(fixed) => *fixed == value,
            Self::Range { min, max } => *min <= value && value <= *max,
            Self::OneOf(choices) => choices.contains(&value),
        }
    }

    /// The least value that can come out.
    pub fn min(&self) -> T {
        self.bound(|a, b| if b < a { b } else { a })
    }

    /// The greatest value that can come out.
    pub fn max(&self) -> T {
        self.bound(|a, b| if b > a { b } else { a })
    }

    fn bound(&self, better: impl Fn(T, T) -> T) -> T {
        match self {
            Self::Fixed(value) => *value,
            Self::Range { min, max } => better(*min, *max),
            Self::OneOf(choices) => {
                choices.iter().copied().reduce(better).expect("Draw::OneOf must not be empty")
            }
        }
    }
}

impl Drawable for u64 {
    fn between(min: Self, max: Self, rng: &mut impl Rng) -> Self {
        rng.random_range(min..=max)
    }
}

impl Drawable for u32 {
    fn between(min: Self, max: Self, rng: &mut impl Rng) -> Self {
        rng.random_range(min..=max)
    }
}

impl Drawable for u16 {
    fn between(min: Self, max: Self, rng: &mut impl Rng) -> Self {
        rng.random_range(min..=max)
    }
}

impl Drawable for f64 {
    fn between(min: Self, max: Self, rng: &mut impl Rng) -> Self {
        // Use the top 53 bits: an f64 holds them exactly, so every machine gets the same value.
        let unit = (rng.next_u64() >> 11) as f64 / (1_u64 << 53) as f64;
        nano(min + unit * (max - min)).clamp(min, max)
    }
}

impl Drawable for Duration {
    fn between(min: Self, max: Self, rng: &mut impl Rng) -> Self {
        let nanos = |duration: Self| {
            u64::try_from(duration.as_nanos()).expect("a duration should fit in 64 bits of nanoseconds")
        };
        Self::from_nanos(u64::between(nanos(min), nanos(max), rng))
    }
}

/// Rounds to nine decimals. Specs are stored as JSON, and a short decimal round-trips exactly through any parser.
pub fn nano(value: f64) -> f64 {
    (value * 1e9).round() / 1e9
}
