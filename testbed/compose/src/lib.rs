//! Reads Compose files for Seedbed, with the place of each value.
