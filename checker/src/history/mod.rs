//! Histories as input: validating them, dividing them into parts, and generating them for tests.

pub mod division;
pub mod generate;
pub mod parts;
