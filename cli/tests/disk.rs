//! The disk that commands see.
