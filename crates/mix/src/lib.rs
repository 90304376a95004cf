//! A mixnet.
