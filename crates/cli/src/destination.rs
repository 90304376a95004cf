//! Where a command writes what is for other programs: a file that the user names, or standard
//! output.
//!
//! All commands that write such results do it here. A file gets its name when it is whole
//! ([`WholeFile`]), and nothing that a command reads is replaced by what it makes of it.

use std::fs;
use std::io::{self, BufWriter, Write};
use std::path::Path;

use peerglass_archive::WholeFile;
use peerglass_trace::export::ExportError;

use crate::failure::{Code, Failure, While};
use crate::output::{self, Raw, name};
use crate::recording::Recorded;
use crate::signals::when_interrupted;

/// What is written to.
pub(crate) enum Destination {
    File(WholeFile),
    Output(BufWriter<Raw>),
}

impl Destination {
    /// Standard output.
    pub(crate) fn output() -> Self {
        Destination::Output(BufWriter::new(Raw::new()))
    }

    /// The file called `out`, or standard output, for what is made of `recorded`.
    pub(crate) fn open(out: Option<&Path>, recorded: &Recorded) -> Result<Self, Failure> {
        let Some(path) = out else {
            return Ok(Self::output());
        };
        match recorded.path() {
            Some(read) => file(path, &[read]),
            // What a running node tells comes only once: it is there at once, and stays.
            None => WholeFile::growing(path).while_doing(|| format!("write {}", name(path))),
        }
        .map(Destination::File)
    }

    /// Ends the result, given how writing it went so far.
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
            Destination::Output(_) => output::heard(self.flush())?,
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

/// Begins the file called `path`, which must not be, or be part of, anything in `read`.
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

/// Writes what belongs to a result that the user named, under a name of our own beside it. A file
/// of somebody else's that has this name stays.
pub(crate) fn companion(path: &Path, text: &str) -> Result<(), Failure> {
    /// Our own begin with as many bytes that are always the same.
    const MARK: usize = 28;
    let ours = match fs::read(path) {
        Ok(there) => there.get(..MARK) == text.as_bytes().get(..MARK),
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

/// Whether there is something at `path` that is one of these, or in one of these directories.
pub(crate) fn is_in(path: &Path, these: &[&Path]) -> bool {
    let Ok(there) = fs::canonicalize(path) else {
        return false;
    };
    let mut these = these.iter().filter_map(|one| fs::canonicalize(one).ok());
    these.any(|one| there.starts_with(one))
}
