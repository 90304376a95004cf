//! Short codes that can be spoken, such as `417-ocean-violin`.
//!
//! ```text
//!   share ──▶ issuer: creates a code, and reports each use and each wrong guess
//!   get   ──▶ redeem: exchanges the code for tickets, which are then fetched
//! ```

pub(crate) mod query;
pub(crate) mod redeem;
mod redemption;
pub(crate) mod session;
mod targets;

use peerglass_node::codes::Code;
use peerglass_node::internal::CodeExt;

use crate::error::{Error, While};

pub(crate) fn parse_code(text: &str) -> Result<Code, Error> {
    let doing = || "read the code".to_owned();
    let code: Code = text.parse().blaming_input(doing)?;
    code.typo().map_or(Ok(code), Err).blaming_input(doing)
}
