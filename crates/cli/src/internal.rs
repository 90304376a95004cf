//! The command, which the executable and the Python extension both run. It is not part of the
//! stable API.

pub use crate::entry::{main, main_in_python};
