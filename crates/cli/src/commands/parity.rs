//! `peerglass share --parity`: what lets a damaged share be mended, made when it is shared.

use std::path::{Path, PathBuf};

use indicatif::HumanBytes;
use peerglass_core::plain::one_line;
use peerglass_node::Node;
use peerglass_store::Cid;
use peerglass_store::parity::Code;
use serde::{Deserialize, Serialize};

use crate::args::Parity;
use crate::failure::{self, Failure, While};
use crate::output::{Output, Units};

/// What is to be shared or stored: the first path may stand behind `--parity`.
pub(crate) fn all_paths<'a>(
    parity: Option<&'a Parity>,
    paths: &'a [PathBuf],
) -> Result<Vec<&'a Path>, Failure> {
    let first = parity.into_iter().filter_map(Parity::path);
    let all: Vec<&Path> = first.chain(paths.iter().map(PathBuf::as_path)).collect();
    if all.is_empty() {
        let why = "name a file or directory, as in `--parity holiday.mp4`";
        return Err(Failure::new(
            failure::Code::Usage,
            "find out what is meant",
            why,
        ));
    }
    Ok(all)
}

/// Parity that was made.
#[derive(Deserialize, Serialize)]
pub(crate) struct Shown {
    /// The CID of the share.
    cid: String,
    /// As in `32+4`: for so many blocks so many more.
    parity: String,
    /// Names share and parity together.
    manifest: String,
    /// Bytes of the parity.
    parity_bytes: u64,
}

impl Shown {
    /// Tells what it costs, and what for.
    pub(crate) fn tell(&self, path: &str, bytes: u64, output: Output) -> Result<(), Failure> {
        let code: Code = self.parity.parse().unwrap_or_default();
        let part = match bytes {
            0 => String::new(),
            _ => format!(
                ", {:.1} % of it",
                self.parity_bytes as f64 * 100.0 / bytes as f64
            ),
        };
        output.result(
            self,
            format_args!(
                "parity for {}: {}{part}. `peerglass repair` mends up to {} lost blocks in every {}\n",
                one_line(path),
                HumanBytes(self.parity_bytes),
                code.spare(),
                code.data() + code.spare(),
            ),
        )
    }
}

/// Makes parity for something that `node` shares.
pub(crate) async fn protect(
    node: &Node,
    cid: Cid,
    code: Code,
    bytes: u64,
    output: Output,
) -> Result<Shown, Failure> {
    let bar = output.bar("making parity", Units::Bytes, bytes);
    let made = node
        .protect(cid, code, move |read| bar.set(read, bytes))
        .await;
    let made = made.while_doing(|| format!("make parity for {cid}"))?;
    Ok(Shown {
        cid: cid.to_string(),
        parity: made.code.to_string(),
        manifest: made.manifest.to_string(),
        parity_bytes: made.bytes,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_behind_the_flag_is_shared_and_not_taken_for_a_number() {
        let read = |text: &str| {
            text.parse::<Parity>()
                .unwrap_or_else(|never| match never {})
        };
        assert_eq!(read("10+4").code().to_string(), "10+4");
        assert_eq!(read("10+4").path(), None);
        assert_eq!(read("trip.mp4").code(), Code::default());
        assert_eq!(read("trip.mp4").path(), Some("trip.mp4".as_ref()));
    }
}
