//! UniFFI's generator of Kotlin and Swift bindings, in the version that the library is built with.
//!
//! It is an example so that the library itself does not depend on it. See `docs/mobile.md`.

fn main() {
    uniffi::uniffi_bindgen_main();
}
