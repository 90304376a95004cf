//! [`Program`]: the command that starts a node, with its directory and environment.
//!
//! A *launcher* is a script that makes a Python or Node.js program run in virtual time. Launchers
//! are loaded through the environment (`PYTHONPATH` and `NODE_OPTIONS`), so they also reach a
//! program that a shell script starts.

use std::ffi::{OsStr, OsString};
use std::io::Read;
use std::path::{MAIN_SEPARATOR, Path, PathBuf};
use std::process::Command;
use std::{env, fs, io};

use peerglass_core::Time;
use tempfile::TempDir;

use crate::process::Process;
use crate::{Error, Test};

const PYTHON_LAUNCHER: &str = include_str!("../launchers/sitecustomize.py");
const NODE_LAUNCHER: &str = include_str!("../launchers/launcher.cjs");

#[derive(Debug)]
pub(crate) struct Program {
    executable: PathBuf,
    args: Vec<OsString>,
    environment: Vec<(&'static str, OsString)>,
    /// The nodes' working directory. It is new, so that no run sees the files of another.
    directory: TempDir,
    is_virtual: bool,
}

impl Program {
    pub(crate) fn new(test: &Test) -> Result<Self, Error> {
        let directory = tempfile::Builder::new().prefix("maelstrom").tempdir();
        let directory = directory.map_err(Error::writing(&env::temp_dir()))?;
        let mut environment = Vec::new();
        if test.virtual_time && test.launchers {
            let launchers = directory.path().join(".launchers");
            environment = install_launchers(&launchers).map_err(Error::writing(&launchers))?;
        }
        if cfg!(windows) {
            // Python would read messages, and write its log, in the system's code page.
            environment.push(("PYTHONUTF8", "1".into()));
        }
        let mut words = command_of(test).into_iter();
        Ok(Self {
            executable: words.next().unwrap_or_default().into(),
            args: words
                .chain(test.args.iter().map(|it| absolute_if_file(it)))
                .collect(),
            environment,
            directory,
            is_virtual: test.virtual_time,
        })
    }

    /// Starts a node at the time `now`, with its own `seed`.
    pub(crate) fn start(&self, now: Time, seed: u32) -> Result<Process, Error> {
        let mut command = Command::new(&self.executable);
        command.args(&self.args).current_dir(self.directory.path());
        command.envs(self.environment.iter().cloned());
        if self.is_virtual {
            command.env("PEERGLASS_NOW", (now.as_nanos() / 1000).to_string());
            command.env("PEERGLASS_SEED", seed.to_string());
            // All nodes need the same hash seed, because they may assign keys to owners by their
            // hashes.
            command.env("PYTHONHASHSEED", "0");
        }
        Process::spawn(command).map_err(|reason| Error::Start {
            program: self.executable.clone(),
            reason,
        })
    }
}

/// Returns the node program's command line, in a form that works from any directory.
fn command_of(test: &Test) -> Vec<OsString> {
    let bin = &test.bin;
    let class = bin.to_str().and_then(|bin| bin.rsplit_once(':'));
    if let Some((file, class)) = class.filter(|(file, _)| file.ends_with(".py")) {
        let python = test.python.as_ref().map_or_else(python, Into::into);
        let words = [python, "-m".into(), "peerglass.maelstrom".into()];
        return [&words[..], &[absolute(file.as_ref()), class.into()]].concat();
    }
    // A bare name that is not in the current directory is looked up in `PATH`.
    let exists = bin.is_file()
        || bin
            .with_added_extension(env::consts::EXE_EXTENSION)
            .is_file();
    if !exists && bin.components().count() == 1 {
        return vec![match bin.to_str().filter(|_| cfg!(windows)) {
            Some("python" | "python3") => python(),
            name => name.and_then(on_windows_path).unwrap_or_else(|| bin.into()),
        }];
    }
    let mut words = interpreter_of(bin);
    words.push(absolute(bin));
    words
}

/// Returns the interpreter of a script. Reading `#!` here makes scripts work that are not
/// executable, or were saved with a byte order mark or CRLF.
fn interpreter_of(script: &Path) -> Vec<OsString> {
    let mut head = Vec::new();
    if fs::File::open(script).is_ok_and(|file| file.take(512).read_to_end(&mut head).is_ok()) {
        let head = String::from_utf8_lossy(&head);
        let line = peerglass_core::internal::text_input::without_mark(&head)
            .lines()
            .next();
        if let Some(line) = line.and_then(|line| line.strip_prefix("#!")) {
            return match cfg!(windows) {
                true => without_unix_paths(line),
                false => line.split_whitespace().map(OsString::from).collect(),
            };
        }
        match script.extension().and_then(OsStr::to_str) {
            Some("py") => return vec![python()],
            Some("js" | "cjs" | "mjs") => return vec!["node".into()],
            _ => {}
        }
    }
    Vec::new()
}

/// Returns the words of a `#!` line for Windows, which has neither `/usr/bin` nor `env`.
fn without_unix_paths(line: &str) -> Vec<OsString> {
    let words = line.split_whitespace();
    let mut words = words.skip_while(|word| word.ends_with("/env") || *word == "-S");
    let name = words.next().map(|word| match word.rsplit_once('/') {
        Some((_, name)) if word.starts_with('/') => name,
        _ => word,
    });
    let program = name.map(|name| match name.starts_with("python") {
        true => python(),
        false => name.into(),
    });
    program.into_iter().chain(words.map(Into::into)).collect()
}

/// Returns the Python on the path. A virtual environment on Windows has no `python3`.
fn python() -> OsString {
    if !cfg!(windows) {
        return "python3".into();
    }
    let found = ["python", "py"].into_iter().find_map(on_windows_path);
    found.unwrap_or_else(|| "python".into())
}

/// Finds a program in `PATH`, except in `WindowsApps`, where it may only open Microsoft's store.
///
/// Windows itself first searches beside this program, and so finds the base interpreter instead of
/// that of a virtual environment.
fn on_windows_path(name: &str) -> Option<OsString> {
    let file = format!("{}.exe", name.strip_suffix(".exe").unwrap_or(name));
    env::split_paths(&env::var_os("PATH")?)
        .filter(|it| it.is_absolute() && !it.ends_with("WindowsApps"))
        .map(|it| it.join(&file))
        .find(|it| it.is_file())
        .map(Into::into)
}

/// Makes an argument absolute if it looks like a file's name and is one.
fn absolute_if_file(argument: &OsStr) -> OsString {
    let path = Path::new(argument);
    if argument
        .to_string_lossy()
        .contains(['.', '/', MAIN_SEPARATOR])
        && path.is_file()
    {
        absolute(path)
    } else {
        argument.to_owned()
    }
}

fn absolute(path: &Path) -> OsString {
    std::path::absolute(path).map_or_else(|_| path.into(), Into::into)
}

/// Writes the launchers to `directory`, and returns the environment that loads them.
fn install_launchers(directory: &Path) -> io::Result<Vec<(&'static str, OsString)>> {
    let script = directory.join("launcher.cjs");
    fs::create_dir(directory)?;
    fs::write(directory.join("sitecustomize.py"), PYTHON_LAUNCHER)?;
    fs::write(&script, NODE_LAUNCHER)?;
    let prepend = |name: &'static str, mut value: OsString, separator: &str| {
        if let Some(old) = env::var_os(name).filter(|old| !old.is_empty()) {
            value.extend([separator.into(), old]);
        }
        (name, value)
    };
    let separator = if cfg!(windows) { ";" } else { ":" };
    let quoted = serde_json::Value::from(script.to_string_lossy());
    Ok(vec![
        prepend("PYTHONPATH", directory.into(), separator),
        prepend("NODE_OPTIONS", format!("--require {quoted}").into(), " "),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interpreter_of_unix_is_found_by_its_name_on_windows() {
        assert_eq!(without_unix_paths("/usr/bin/env python3.12"), [python()]);
        assert_eq!(without_unix_paths("/bin/env -S deno run"), ["deno", "run"]);
        assert_eq!(without_unix_paths(" /bin/ruby -I /a"), ["ruby", "-I", "/a"]);
        assert_eq!(without_unix_paths("C:/bb/bb.exe"), ["C:/bb/bb.exe"]);
    }
}
