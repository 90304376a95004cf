//! Bluetooth LE as a radio.
