//! Running other programs, and the paths of the repository and its build outputs.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};

/// The error of a task or a check: a sentence with the remedy.
pub(crate) type Failure = String;

/// Returns the root of the clone from which xtask was started. If clones share a target folder, it
/// may have been built in another.
pub(crate) fn root() -> PathBuf {
    let xtask =
        std::env::var_os("CARGO_MANIFEST_DIR").unwrap_or_else(|| env!("CARGO_MANIFEST_DIR").into());
    Path::new(&xtask)
        .parent()
        .map_or_else(|| PathBuf::from("."), Path::to_path_buf)
}

/// Returns cargo's target folder, into which xtask itself was built.
pub(crate) fn target_dir() -> PathBuf {
    match std::env::var_os("CARGO_TARGET_DIR") {
        Some(folder) => root().join(folder),
        None => root().join("target"),
    }
}

/// Returns the Python below the target folder, with the packages that `cargo xtask` installs.
pub(crate) fn python() -> PathBuf {
    python_in(&target_dir().join("python"))
}

/// Returns the Python of the virtual environment in `folder`.
pub(crate) fn python_in(folder: &Path) -> PathBuf {
    folder.join(if cfg!(windows) {
        "Scripts/python.exe"
    } else {
        "bin/python"
    })
}

/// Returns a command that runs cargo at the root, with the toolchain that runs xtask.
pub(crate) fn cargo(arguments: &[&str]) -> Command {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut command = at_root(Path::new(&cargo), arguments);
    if cfg!(target_os = "linux") {
        // Otherwise PyO3 links the libpython that it finds through PATH, and is compiled again
        // whenever PATH changes. Other systems need that library, or maturin's linker flags.
        command.envs([
            ("PYO3_BUILD_EXTENSION_MODULE", "1"),
            ("PYO3_NO_PYTHON", "1"),
        ]);
    }
    command
}

/// Returns a command that runs git at the root.
pub(crate) fn git(arguments: &[&str]) -> Command {
    at_root(Path::new("git"), arguments)
}

/// Returns a command that runs `program` at the root, with the environment that cargo needs.
pub(crate) fn at_root(program: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(program);
    command
        .args(arguments)
        .current_dir(root())
        .stdin(Stdio::null());
    // These variables describe the package `xtask`, and must not reach child processes.
    for (name, _) in
        std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("CARGO_PKG_"))
    {
        command.env_remove(name);
    }
    command
        .env_remove("CARGO_MANIFEST_DIR")
        .env_remove("CARGO_MANIFEST_PATH");
    if in_ci() && std::env::var_os("CARGO_INCREMENTAL").is_none_or(|it| it == "0") {
        // CI builds once, which these settings make quickest.
        command.env("CARGO_INCREMENTAL", "0");
        command.env("CARGO_PROFILE_DEV_CODEGEN_UNITS", "1");
    }
    command
}

/// Returns a command that installs conda-forge packages in `folder`. The caller names them.
pub(crate) fn micromamba(folder: &Path) -> Command {
    let mut command = Command::new("micromamba");
    command.args(["create", "--yes", "--quiet", "--channel", "conda-forge"]);
    command.arg("--prefix").arg(folder);
    command
}

/// Returns the folder of the programs and libraries that `cargo xtask test` builds.
pub(crate) fn debug_dir() -> PathBuf {
    target_dir().join("debug")
}

/// Copies a folder recursively, except for Python's `__pycache__`.
pub(crate) fn copy_folder(from: &Path, to: &Path) -> std::io::Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let source = entry.path();
        let name = entry.file_name();
        if source.is_file() {
            std::fs::copy(&source, to.join(name))?;
        } else if name != "__pycache__" {
            copy_folder(&source, &to.join(name))?;
        }
    }
    Ok(())
}

/// Runs `command` silently. Returns its standard output, or an error with all its output.
pub(crate) fn quiet(command: &mut Command) -> Result<String, Failure> {
    let output = command
        .output()
        .map_err(|why| cannot_start(command, &why))?;
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    if output.status.success() {
        return Ok(printed);
    }
    Err(format!(
        "`{}` failed ({}):\n{printed}{}",
        shown(command),
        output.status,
        String::from_utf8_lossy(&output.stderr)
    ))
}

/// Runs `command`, and passes each line of its output and errors to the terminal and to `on_line`.
/// Returns whether it succeeded.
pub(crate) fn stream(command: &mut Command, on_line: impl FnMut(&str)) -> Result<bool, Failure> {
    stream_status(command, on_line).map(|it| it.success())
}

/// Like [`stream`], but returns the exit status.
pub(crate) fn stream_status(
    command: &mut Command,
    mut on_line: impl FnMut(&str),
) -> Result<ExitStatus, Failure> {
    let started = std::io::pipe().and_then(|(reader, writer)| {
        command.stdout(writer.try_clone()?).stderr(writer);
        Ok((command.spawn()?, reader))
    });
    // The command holds the writing ends, which would keep the pipe open.
    command.stdout(Stdio::null()).stderr(Stdio::null());
    let (mut child, output) = started.map_err(|why| cannot_start(command, &why))?;
    for line in BufReader::new(output).split(b'\n') {
        let line = line.map_err(|why| format!("reading from `{}`: {why}", shown(command)))?;
        let line = String::from_utf8_lossy(&line);
        println!("{line}");
        on_line(line.trim_end());
    }
    child
        .wait()
        .map_err(|why| format!("waiting for `{}`: {why}", shown(command)))
}

/// Formats a command as a user would type it.
pub(crate) fn shown(command: &Command) -> String {
    let program = Path::new(command.get_program())
        .file_name()
        .unwrap_or(command.get_program());
    std::iter::once(program)
        .chain(command.get_args())
        .map(|word| word.to_string_lossy().into_owned())
        .collect::<Vec<_>>()
        .join(" ")
}

fn cannot_start(command: &Command, why: &std::io::Error) -> Failure {
    format!(
        "cannot start `{}`: {why}. Is it installed and on the PATH?",
        shown(command)
    )
}

/// Returns how many tests run at once. Many wait for sockets and disks, so one for each core would
/// leave it idle.
pub(crate) fn parallel_tests() -> usize {
    2 * std::thread::available_parallelism().map_or(1, usize::from)
}

/// Returns whether xtask runs in CI, where nothing that is required may be skipped.
pub(crate) fn in_ci() -> bool {
    std::env::var("CI").is_ok_and(|value| value == "true" || value == "1")
}
