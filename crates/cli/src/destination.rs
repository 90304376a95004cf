//! The destination of an export: a file that the user names, or standard output.
//!
//! All commands that export use this module. A file gets its name only when it is complete
//! ([`WholeFile`]), and a command's output never replaces its input.

use std::fs;
use std::io::{self, BufWriter, Write};
use std::path::Path;

use peerglass_archive::WholeFile;
use peerglass_files::internal::ErrorExt;
use peerglass_trace::export::ExportError;

use crate::failure::{Code, Failure, While};
use crate::output::{self, Raw, name};
use crate::recording::Recorded;
use crate::signals::when_interrupted;

/// An open output file, or standard output.
pub(crate) enum Destination {
    File(WholeFile),
    Output(BufWriter<Raw>),
}

impl Destination {
    /// Returns standard output.
    pub(crate) fn output() -> Self {
        Destination::Output(BufWriter::new(Raw::new()))
    }

    /// Opens the file `out`, or standard output, for an export of `recorded`.
    pub(crate) fn open(out: Option<&Path>, recorded: &Recorded) -> Result<Self, Failure> {
        let Some(path) = out else {
            return Ok(Self::output());
        };
        match recorded.path() {
            Some(read) => file(path, &[read]),
            // Live records cannot be read again, so they go straight to the final file.
            None => WholeFile::growing(path).while_doing(|| format!("write {}", name(path))),
        }
        .map(Destination::File)
    }

    /// Completes the output, or converts the error in `written`.
    pub(crate) fn finish<T>(
        mut self,
        written: Result<T, ExportError>,
        doing: impl Fn() -> String,
    ) -> Result<T, Failure> {
        let written = match (&self, written) {
            (Destination::Output(_), Err(ExportError::Write(error))) => {
                return Err(output::failure(error));
            }
            (_, written) => written.while_doing(&doing)?,
        };
        match self {
            Destination::Output(_) => output::check_write(self.flush())?,
            Destination::File(file) => file.keep().while_doing(&doing)?,
        }
        Ok(written)
    }
}

impl Write for Destination {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Destination::File(file) => file.write(bytes),
            Destination::Output(out) => out.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            Destination::File(file) => file.flush(),
            Destination::Output(out) => out.flush(),
        }
    }
}

/// Opens the file `path`. Fails if it is one of the inputs in `read`, or inside one.
pub(crate) fn file(path: &Path, read: &[&Path]) -> Result<WholeFile, Failure> {
    let doing = || format!("write {}", name(path));
    if is_in(path, read) {
        let why = "this command reads it, and its contents would be lost: choose another name";
        return Err(Failure::new(Code::Usage, doing(), why));
    }
    let file = WholeFile::replacing(path).while_doing(doing)?;
    if let Some(part) = file.part() {
        let part = part.to_owned();
        when_interrupted(move || {
            let _ = fs::remove_file(part);
            std::process::exit(Code::Interrupted as i32);
        });
    }
    Ok(file)
}

/// Writes a companion file beside an export, such as a CSV file's metadata or a packet capture's
/// Wireshark dissector. This program chose its name, so an unrelated file there is left intact.
pub(crate) fn companion(path: &Path, text: &str) -> Result<(), Failure> {
    /// The length of the constant prefix by which a companion file is recognized.
    const PREFIX_LEN: usize = 28;
    let ours = match fs::read(path) {
        Ok(existing) => existing.get(..PREFIX_LEN) == text.as_bytes().get(..PREFIX_LEN),
        Err(_) => true,
    };
    if ours {
        return WholeFile::write(path, text).while_doing(|| format!("write {}", name(path)));
    }
    output::warn(format_args!(
        "{} is another file and stays as it is: what belongs to the result was not written there",
        name(path)
    ));
    Ok(())
}

/// Returns whether `path` exists and is one of `roots`, or inside one of them.
pub(crate) fn is_in(path: &Path, roots: &[&Path]) -> bool {
    let Ok(existing) = fs::canonicalize(path) else {
        return false;
    };
    let mut roots = roots.iter().filter_map(|root| fs::canonicalize(root).ok());
    roots.any(|root| existing.starts_with(root))
}
