//! `-` in place of a path: standard input and standard output.

use std::fs::File;
use std::io::{self, IsTerminal, Write};
use std::path::Path;

use peerglass_files::internal::{ErrorExt, Piped, read_text};

use crate::failure::{Code, Failure, While};
use crate::output::Raw;
use crate::signals::when_interrupted;

/// Returns whether `path` stands for standard input or output.
pub(crate) fn is_stdio(path: &Path) -> bool {
    path == Path::new("-")
}

/// Creates a temporary file that Ctrl-C removes before it ends the program. For commands without a
/// runtime.
pub(crate) fn temp_file() -> Result<Piped, Failure> {
    let piped = Piped::new()?;
    let directory = piped.directory().to_owned();
    when_interrupted(move || {
        let _ = std::fs::remove_dir_all(directory);
        std::process::exit(Code::Interrupted as i32);
    });
    Ok(piped)
}

/// Copies all of standard input to `path`. Blocks the calling thread.
pub(crate) fn fill(path: &Path) -> Result<(), Failure> {
    let doing = || "read what is piped in".to_owned();
    let mut file = File::create(path).while_doing(doing)?;
    io::copy(&mut io::stdin().lock(), &mut file).while_doing(doing)?;
    Ok(())
}

/// As [`fill`], but fails unless the input is a text that may be shared.
pub(crate) fn fill_with_text(path: &Path) -> Result<(), Failure> {
    if io::stdin().is_terminal() {
        let end = if cfg!(windows) { "Ctrl-Z" } else { "Ctrl-D" };
        eprintln!("type the text, then {end} on a line of its own");
    }
    let text = read_text(io::stdin().lock())?;
    std::fs::write(path, text).while_doing(|| "buffer the text".to_owned())
}

/// Writes the file at `path` to standard output.
pub(crate) fn print(path: &Path) -> Result<(), Failure> {
    let doing = || "write to standard output".to_owned();
    if path.is_dir() {
        let why = "it is a folder: name a place for it with -o";
        return Err(Failure::new(Code::Usage, doing(), why));
    }
    copy_to_output(File::open(path).while_doing(doing)?)
}

/// Writes `file` to standard output. A terminal gets its control characters escaped.
pub(crate) fn copy_to_output(mut file: File) -> Result<(), Failure> {
    // A closed pipe is an error here: unlike a listing, a file is needed in full.
    let copied = match io::stdout().is_terminal() {
        true => io::copy(&mut file, &mut Raw::new()),
        false => io::copy(&mut file, &mut io::stdout().lock()),
    };
    let written = copied.and_then(|_| flush_output());
    written.while_doing(|| "write to standard output".to_owned())
}

/// Flushes standard output, and syncs it if it is a file, because the sender may next be notified
/// that the data has arrived.
fn flush_output() -> io::Result<()> {
    io::stdout().flush()?;
    crate::platform::output_file()?
        .map_or(Ok(()), |file| peerglass_store::internal::sync_all(&file))
}
