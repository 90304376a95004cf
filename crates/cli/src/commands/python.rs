//! Hands `course`, `assignment` and the searches of a `.py` file over to the Python package.

use std::ffi::OsString;
use std::path::Path;
use std::process::{Command, ExitCode};

use clap::Args;
use clap::error::{ContextKind, ErrorKind};
use peerglass_files::internal::ErrorExt;

use crate::failure::{Code, Failure, While};
use crate::invocation;
use crate::output::name;

#[derive(Debug, Args)]
#[command(disable_help_flag = true)]
pub(crate) struct PythonArgs {
    /// Passed to the Python package, whose --help lists them
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    words: Vec<OsString>,
}

/// Returns whether `scenario` is `FILE.py` or `FILE.py:NAME`.
pub(crate) fn is_python(scenario: &Path) -> bool {
    let name = scenario.file_name().unwrap_or_default().to_string_lossy();
    let file = name.rsplit_once(':').map_or(&*name, |(file, _)| file);
    Path::new(file)
        .extension()
        .is_some_and(|it| it.eq_ignore_ascii_case("py"))
}

/// Runs a search of a Python file. `options` are those that `peerglass._search_command` reads, and
/// `unsupported` names each flag that needs a scenario file, with whether it is set. `case` is the
/// file of the counterexample.
pub(crate) fn search(
    scenario: &Path,
    case: Option<&Path>,
    options: &serde_json::Value,
    unsupported: &[(&str, bool)],
) -> Result<ExitCode, Failure> {
    let doing = format!("search {}", name(scenario));
    if let Some((flag, _)) = unsupported.iter().find(|(_, is_set)| *is_set) {
        return Err(inapplicable(flag, scenario));
    }
    let mut words = vec![options.to_string().into(), scenario.into()];
    words.extend(case.map(OsString::from));
    run(
        &["peerglass._search_command"],
        &PythonArgs { words },
        &doing,
    )
}

/// Returns the failure to report if the parser has refused the name of an invariant for a Python
/// file. The parser's own message lists those of the built-in protocols.
pub(crate) fn misplaced_invariant(error: &clap::Error) -> Option<Failure> {
    let refused = error.get(ContextKind::InvalidArg)?.to_string();
    let flag = refused.split(' ').next()?;
    if error.kind() != ErrorKind::ValueValidation || !matches!(flag, "--check" | "--invariants") {
        return None;
    }
    let arguments = invocation::arguments();
    let mut paths = arguments.iter().skip(1).map(Path::new);
    let scenario = paths.find(|it| is_python(it))?;
    Some(inapplicable(flag, scenario))
}

fn inapplicable(flag: &str, scenario: &Path) -> Failure {
    let remedy = match flag {
        "--byzantine" => "add `byzantine` to --kinds, as in `--kinds byzantine`",
        "--check" | "--invariants" => "leave it out, and choose the `invariants` of its Scenario",
        _ => "leave it out",
    };
    let why = format!("{flag} does not apply to a Python file: {remedy}");
    Failure::new(Code::Usage, format!("search {}", name(scenario)), why)
}

/// Runs a `module` of the package, with its first arguments.
pub(crate) fn run(module: &[&str], args: &PythonArgs, doing: &str) -> Result<ExitCode, Failure> {
    let doing = || doing.to_owned();
    // `-P` keeps a student's file from shadowing a module.
    let has_package = |python: &&Path| {
        let tried = Command::new(python)
            .args(["-P", "-c", "import peerglass"])
            .output();
        tried.is_ok_and(|tried| tried.status.success())
    };
    // The installer for Windows puts only `py` on the path.
    let names = if cfg!(windows) {
        &["python", "python3", "py"][..]
    } else {
        &["python3", "python"]
    };
    let on_path = || names.iter().map(Path::new).find(has_package);
    let Some(python) = invocation::python().or_else(on_path) else {
        let why = "no Python on the path has the package peerglass: install its wheel with pip, \
                   or run `pip install .` in a clone";
        return Err(Failure::new(Code::Failed, doing(), why));
    };
    let mut command = Command::new(python);
    command.args(["-P", "-m"]).args(module).args(&args.words);
    let code = command.status().while_doing(doing)?.code();
    Ok(code
        .and_then(|code| u8::try_from(code).ok())
        .map_or(ExitCode::FAILURE, ExitCode::from))
}
