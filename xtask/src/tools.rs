//! Starting other programs, and where things are.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// What a task or a check returns when it cannot go on: a sentence that says what to do.
pub(crate) type Failure = String;

/// The root of the repository: of the clone that we were started from, which need not be the one
/// that we were built in when clones share a target folder.
pub(crate) fn root() -> PathBuf {
    let xtask =
        std::env::var_os("CARGO_MANIFEST_DIR").unwrap_or_else(|| env!("CARGO_MANIFEST_DIR").into());
    Path::new(&xtask)
        .parent()
        .map_or_else(|| PathBuf::from("."), Path::to_path_buf)
}

/// Where cargo puts what it builds: the same folder that this very program was built into.
pub(crate) fn target_dir() -> PathBuf {
    match std::env::var_os("CARGO_TARGET_DIR") {
        Some(folder) => root().join(folder),
        None => root().join("target"),
    }
}

/// The Python below the target folder, with the packages that `cargo xtask` installs there.
pub(crate) fn python() -> PathBuf {
    python_in(&target_dir().join("python"))
}

/// The Python of the virtual environment in `folder`.
pub(crate) fn python_in(folder: &Path) -> PathBuf {
    folder.join(if cfg!(windows) {
        "Scripts/python.exe"
    } else {
        "bin/python"
    })
}

/// A command that runs cargo at the root, with the toolchain that runs us.
pub(crate) fn cargo(arguments: &[&str]) -> Command {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command
        .args(arguments)
        .current_dir(root())
        .stdin(Stdio::null());
    // Cargo told us about the package `xtask`; what we start must not believe that it is that
    // package.
    for (name, _) in
        std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("CARGO_PKG_"))
    {
        command.env_remove(name);
    }
    command
        .env_remove("CARGO_MANIFEST_DIR")
        .env_remove("CARGO_MANIFEST_PATH");
    command
}

/// A cargo subcommand from the registry, installed below the target folder if need be, with
/// `variables` set for its build.
pub(crate) fn installed(
    name: &str,
    version: &str,
    subcommand: &str,
    variables: &[(&str, &str)],
) -> Result<PathBuf, Failure> {
    let root = target_dir().join("tools");
    let program = root
        .join("bin")
        .join(name)
        .with_extension(std::env::consts::EXE_EXTENSION);
    let said = quiet(Command::new(&program).args([subcommand, "--version"]));
    if said.is_ok_and(|said| said.trim().ends_with(version)) {
        return Ok(program);
    }
    println!("installing {name} {version} into {}", root.display());
    let mut install = cargo(&["install", name, "--version", version, "--locked"]);
    install
        .arg("--root")
        .arg(&root)
        .envs(variables.iter().copied());
    match aloud(&mut install, |_| ())? {
        true => Ok(program),
        false => Err(format!("{name} {version} cannot be installed: see above")),
    }
}

/// Builds all libraries and programs: where they are.
///
/// With the examples, as the tests have them: without anything that needs what only tests need,
/// cargo would choose other features of other crates, and build most of them again. So it
/// would if the macro crate were a target of its own.
pub(crate) fn built() -> Result<PathBuf, Failure> {
    let targets = [
        "--exclude=peerglass-derive",
        "--lib",
        "--bins",
        "--examples",
    ];
    quiet(cargo(&["build", "--quiet", "--workspace"]).args(targets))?;
    Ok(target_dir().join("debug"))
}

/// Copies a folder with all that is in it, but for what Python has compiled.
pub(crate) fn copy_folder(from: &Path, to: &Path) -> std::io::Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let (source, name) = (entry.path(), entry.file_name());
        if source.is_file() {
            std::fs::copy(&source, to.join(name))?;
        } else if name != "__pycache__" {
            copy_folder(&source, &to.join(name))?;
        }
    }
    Ok(())
}

/// Runs `command` quietly: its output, or an error that holds all it said.
pub(crate) fn quiet(command: &mut Command) -> Result<String, Failure> {
    let output = command
        .output()
        .map_err(|why| cannot_start(command, &why))?;
    let said = String::from_utf8_lossy(&output.stdout).into_owned();
    if output.status.success() {
        return Ok(said);
    }
    Err(format!(
        "`{}` failed ({}):\n{said}{}",
        shown(command),
        output.status,
        String::from_utf8_lossy(&output.stderr)
    ))
}

/// Runs `command`, letting its output through line by line while `listen` hears each line of its
/// standard output. Whether it succeeded.
pub(crate) fn aloud(command: &mut Command, mut listen: impl FnMut(&str)) -> Result<bool, Failure> {
    let mut child = command
        .stdout(Stdio::piped())
        .spawn()
        .map_err(|why| cannot_start(command, &why))?;
    if let Some(stdout) = child.stdout.take() {
        let mut stdout = BufReader::new(stdout);
        let mut line = Vec::new();
        while stdout
            .read_until(b'\n', &mut line)
            .map_err(|why| format!("reading from `{}`: {why}", shown(command)))?
            > 0
        {
            let text = String::from_utf8_lossy(&line);
            print!("{text}");
            listen(text.trim_end());
            line.clear();
        }
    }
    Ok(child
        .wait()
        .map_err(|why| format!("waiting for `{}`: {why}", shown(command)))?
        .success())
}

/// The command as a person would type it.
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

/// Whether CI runs us: then nothing that is required may be skipped.
pub(crate) fn in_ci() -> bool {
    std::env::var("CI").is_ok_and(|value| value == "true" || value == "1")
}
