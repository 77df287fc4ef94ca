//! The Linux that commands see.
