//! Only `store`'s module `displace` removes or replaces a user's file.
//!
//! Every other call in the file-sharing crates that can destroy a file is listed here, with the
//! reason why that file is not the user's.

use super::{Verdict, words};
use crate::tools::Failure;

const CRATES: [&str; 5] = [
    "crates/store/src/",
    "crates/files/src/",
    "crates/node/src/",
    "crates/cli/src/",
    "crates/py/src/",
];
/// The module that displaces files, and the wrappers of system calls.
const EXEMPT: [&str; 2] = ["crates/store/src/displace/", "crates/store/src/platform"];
const CALLS: [&str; 14] = [
    "remove_file",
    "remove_dir_all",
    "remove_tree(",
    " rename(",
    "::rename(",
    "fs::write",
    "fs::copy",
    "File::create(",
    ".set_len(",
    ".truncate(true)",
    ".write(true)",
    "open_for_writing(",
    ".persist(&",
    "private::persist(",
];

const DATA: &str = "in the data directory or a temporary one";
const RESULTS: &str = "earlier results, at an output that the user has named";
/// The files with such calls, their number, and what they destroy.
const ALLOWED: &[(&str, usize, &str)] = &[
    ("cli/src/commands/chat/transports.rs", 1, DATA),
    ("cli/src/commands/demo/mod.rs", 1, RESULTS),
    ("cli/src/commands/demo/real.rs", 2, DATA),
    ("cli/src/commands/piped.rs", 3, DATA),
    (
        "cli/src/destination.rs",
        1,
        "the unfinished output of this command",
    ),
    ("cli/src/running/daemon.rs", 2, DATA),
    ("files/src/chunks/convert.rs", 2, DATA),
    ("files/src/codes/redemption.rs", 1, DATA),
    ("files/src/daemon/server.rs", 1, DATA),
    ("files/src/data_dir.rs", 1, DATA),
    ("files/src/follow/followed.rs", 1, DATA),
    ("files/src/get.rs", 1, DATA),
    ("files/src/piped.rs", 2, DATA),
    ("files/src/requests/socket/unix.rs", 1, DATA),
    ("files/src/scratch.rs", 1, DATA),
    (
        "files/src/web/upload/folder.rs",
        2,
        "unfinished uploads, and nothing at a name that was free",
    ),
    ("node/src/run.rs", 1, DATA),
    ("py/src/recorded.rs", 1, RESULTS),
    ("py/src/scenario_file.rs", 1, RESULTS),
    ("py/src/simulate.rs", 1, RESULTS),
    ("store/src/disk/create.rs", 2, DATA),
    ("store/src/disk/flat.rs", 7, DATA),
    ("store/src/disk/other_stores.rs", 2, DATA),
    (
        "store/src/download/guard.rs",
        6,
        "what the guard has found to be the sender's",
    ),
    (
        "store/src/download/install.rs",
        2,
        "a temporary link, and a download that equals the file at its destination",
    ),
    (
        "store/src/download/output.rs",
        5,
        "files in the `.part`, after the guard has seen them",
    ),
    ("store/src/private.rs", 2, DATA),
    ("store/src/saved.rs", 3, DATA),
    ("store/src/update/away.rs", 1, DATA),
    (
        "store/src/update/expiry.rs",
        2,
        "the sender's files in a bin, and its journal",
    ),
    (
        "store/src/update/plan.rs",
        1,
        "nothing: both names are the same entry",
    ),
    ("store/src/update/record.rs", 1, DATA),
    ("store/src/update/records.rs", 2, DATA),
    (
        "store/src/update/staging.rs",
        1,
        "the hidden staging directory",
    ),
];

pub(crate) fn check() -> Result<Verdict, Failure> {
    let mut problems = Vec::new();
    for file in words::files()? {
        let path = file.to_string_lossy();
        let is_in = |all: &[&str]| all.iter().any(|it| path.starts_with(it));
        if is_in(&CRATES) && !is_in(&EXEMPT) && !path.ends_with("tests.rs") {
            problems.extend(judge(&path, &words::read(&file)?.unwrap_or_default()));
        }
    }
    Ok(Verdict::new(
        "only `displace` removes a user's file".to_owned(),
        problems,
    ))
}

fn judge(path: &str, text: &str) -> Option<String> {
    let code = text.lines().take_while(|line| *line != "mod tests {");
    let code = code.filter(|line| !line.trim_start().starts_with("//") && !line.contains("fn "));
    let found = code
        .filter(|line| CALLS.iter().any(|call| line.contains(call)))
        .count();
    let listed = ALLOWED.iter().find(|(file, ..)| path.ends_with(file));
    let allowed = listed.map_or(0, |(_, calls, _)| *calls);
    (found != allowed).then(|| {
        format!(
            "{path} has {found} calls that remove or replace a file, and {allowed} are listed: use \
             `displace::Operation`, or say in {} why the file cannot be a user's",
            file!()
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unlisted_removal_is_found_outside_comments_and_tests() {
        let judged = |text| judge("crates/store/src/update/apply.rs", text);
        assert!(judged("    fs::remove_file(path)?;").is_some());
        assert!(judged("    rename(from, to)?;").is_some());
        assert!(judged("    File::options().write(true).open(path)?;").is_some());
        assert_eq!(
            judged("// remove_file\n rename_new(a, b)\nmod tests {\nfs::write"),
            None
        );
    }
}
