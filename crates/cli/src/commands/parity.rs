//! `peerglass share --parity`: Reed-Solomon parity, from which a damaged share can be repaired.

use std::path::{Path, PathBuf};

use indicatif::HumanBytes;
use peerglass_core::plain::one_line;
use peerglass_files::Share;
use peerglass_files::internal::{ErrorExt, Protected};
use peerglass_store::parity::Code;

use crate::args::Parity;
use crate::failure;
use crate::failure::Failure;
use crate::output::Output;

/// Returns the paths to share or store. The first may have been parsed as the value of `--parity`.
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
            "resolve the argument",
            why,
        ));
    }
    Ok(all)
}

/// Reports the size of the parity, and how many lost blocks it can restore.
pub(crate) fn report(protected: &Protected, share: &Share, output: Output) -> Result<(), Failure> {
    let path = &share.path;
    let bytes = share.bytes;
    let code: Code = protected.parity.parse().unwrap_or_default();
    let part = match bytes {
        0 => String::new(),
        _ => format!(
            ", {:.1} % of it",
            protected.parity_bytes as f64 * 100.0 / bytes as f64
        ),
    };
    output.result(
        protected,
        format_args!(
            "parity for {}: {}{part}. `peerglass repair` restores up to {} lost blocks in every \
             {}\n",
            one_line(path),
            HumanBytes(protected.parity_bytes),
            code.spare(),
            code.data() + code.spare(),
        ),
    )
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
