//! The process and the console on Windows.
//!
//! The console's code page stays as it is: the standard library reads and writes UTF-16 there.

use std::fs::File;
use std::os::windows::io::{AsHandle, AsRawHandle, RawHandle};
use std::os::windows::process::CommandExt;
use std::process::{Child, Command};
use std::{io, panic, ptr, thread};

use windows_sys::Win32::Foundation::{HANDLE_FLAG_INHERIT, SetHandleInformation};
use windows_sys::Win32::Storage::FileSystem::{FILE_TYPE_DISK, GetFileType};
use windows_sys::Win32::System::Console::{
    ENABLE_ECHO_INPUT, ENABLE_LINE_INPUT, ENABLE_PROCESSED_INPUT,
    ENABLE_VIRTUAL_TERMINAL_PROCESSING, GetConsoleMode, SetConsoleMode,
};
use windows_sys::Win32::System::Threading::{CREATE_BREAKAWAY_FROM_JOB, CREATE_NO_WINDOW};

/// Runs the program on a thread with an 8 MiB stack, like the main thread on Unix. The main thread
/// on Windows has only 1 MB, and a linker flag would not apply when Python hosts the program.
pub(crate) fn with_resources<T: Send>(program: impl FnOnce() -> T + Send) -> T {
    let main = thread::Builder::new()
        .name("main".into())
        .stack_size(8 << 20);
    thread::scope(|scope| {
        // Spawning only reserves address space for the stack, which a new process has available.
        let main = main.spawn_scoped(scope, program).expect("a first thread");
        main.join().unwrap_or_else(|it| panic::resume_unwind(it))
    })
}

/// Starts a process that outlives this console, and that Ctrl-C in it does not reach.
///
/// It gets a hidden console. With none, a launcher such as a virtual environment's `python.exe`
/// would open a window for its child.
pub(crate) fn spawn_detached(command: &mut Command) -> io::Result<Child> {
    withhold_inherited_handles();
    // An SSH server kills a session's job object when the session ends, so break away from the job.
    // Some jobs forbid that, in which case the process is started inside the job.
    let outside = command.creation_flags(CREATE_NO_WINDOW | CREATE_BREAKAWAY_FROM_JOB);
    let outside = outside.spawn();
    outside.or_else(|_| command.creation_flags(CREATE_NO_WINDOW).spawn())
}

/// Keeps children from inheriting what this process has inherited. A script that reads this
/// command's output would otherwise wait until the daemon ends.
///
/// Launchers pass on further copies of the standard handles. Handles are small multiples of four,
/// so the first 4,096 are tried too.
fn withhold_inherited_handles() {
    let standard = [
        io::stdin().as_raw_handle(),
        io::stdout().as_raw_handle(),
        io::stderr().as_raw_handle(),
    ];
    let first = (1..=4096).map(|index| ptr::without_provenance_mut(4 * index));
    for handle in first.chain(standard) {
        // SAFETY: the call fails for a value that is no handle, and closes nothing.
        unsafe { SetHandleInformation(handle, HANDLE_FLAG_INHERIT, 0) };
    }
}

/// Returns whether the console on standard error interprets escape sequences from now on.
pub(crate) fn enable_escape_sequences() -> bool {
    add_mode(
        io::stderr().as_raw_handle(),
        ENABLE_VIRTUAL_TERMINAL_PROCESSING,
    )
}

/// Takes the console out of the line editor's raw mode.
pub(crate) fn restore_terminal() {
    let cooked = ENABLE_ECHO_INPUT | ENABLE_LINE_INPUT | ENABLE_PROCESSED_INPUT;
    add_mode(io::stdin().as_raw_handle(), cooked);
}

fn add_mode(console: RawHandle, flags: u32) -> bool {
    let mut mode = 0;
    // SAFETY: `mode` is writable, and both calls fail for a handle that is no console's.
    unsafe { GetConsoleMode(console, &mut mode) != 0 && SetConsoleMode(console, mode | flags) != 0 }
}

/// Returns standard output if it is a file on a disk.
pub(crate) fn output_file() -> io::Result<Option<File>> {
    let out = File::from(io::stdout().as_handle().try_clone_to_owned()?);
    // SAFETY: the handle is open. `Metadata::is_file` would hold for a pipe too.
    let kind = unsafe { GetFileType(out.as_raw_handle()) };
    Ok((kind == FILE_TYPE_DISK).then_some(out))
}
