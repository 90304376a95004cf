//! Generates shell completions, manual pages and a systemd service, all from the definition of the
//! command line.

use std::ffi::{OsStr, OsString};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use clap::{Args, Command};
use clap_complete::Shell;
use peerglass_core::plain::is_obeyed;
use peerglass_files::internal::ErrorExt;
use serde_json::json;

use crate::failure::{Code, Failure, While};
use crate::flags;
use crate::output::{Output, check_write, name};

#[derive(Debug, Args)]
#[command(
    after_help = "Save the script where your shell loads it (create the directory with mkdir -p):\n  \
    bash  peerglass completions bash >~/.local/share/bash-completion/completions/peerglass\n  \
    fish  peerglass completions fish >~/.config/fish/completions/peerglass.fish\n  \
    zsh   peerglass completions zsh >DIR/_peerglass, where DIR is in $fpath"
)]
pub(crate) struct CompletionsArgs {
    /// Shell to generate the script for. Default: your shell
    #[arg(value_name = "SHELL")]
    shell: Option<Shell>,
}

#[derive(Debug, Args)]
#[command(
    after_help = "Example: peerglass man ~/.local/share/man/man1, then `man peerglass-share`"
)]
pub(crate) struct ManArgs {
    /// Output directory; created if it does not exist
    #[arg(value_name = "DIR")]
    directory: PathBuf,
}

/// Runs `peerglass completions`.
pub(crate) fn completions(args: &CompletionsArgs, mut program: Command) -> Result<(), Failure> {
    let Some(shell) = args.shell.or_else(Shell::from_env) else {
        let why = "the shell could not be detected: name bash, elvish, fish, powershell or zsh";
        return Err(Failure::new(
            Code::Usage,
            "generate a shell completion script",
            why,
        ));
    };
    let mut text = Vec::new();
    clap_complete::generate(shell, &mut program, "peerglass", &mut text);
    let mut out = io::stdout().lock();
    check_write(out.write_all(&text).and_then(|()| out.flush()))
}

/// Runs `peerglass man`.
pub(crate) fn man(args: &ManArgs, program: Command, output: Output) -> Result<(), Failure> {
    let directory = &args.directory;
    let doing = || format!("write manual pages into {}", name(directory));
    std::fs::create_dir_all(directory).while_doing(doing)?;
    clap_mangen::generate_to(program, directory).while_doing(doing)?;
    output.result(
        &json!({ "path": directory.display().to_string() }),
        format_args!(
            "{}: peerglass.1 and a page for each command",
            name(directory)
        ),
    )
}

/// Runs `peerglass node --service`: prints a unit that starts the node with the same flags.
pub(crate) fn service(home: &Path, output: Output) -> Result<(), Failure> {
    let doing = || "make a service of this node".to_owned();
    let program = crate::invocation::command().while_doing(doing)?;
    let home = std::path::absolute(home).while_doing(doing)?;
    let mut words: Vec<OsString> = program.get_args().map(OsString::from).collect();
    words.extend(["node".into(), "--data-dir".into(), home.into()]);
    words.extend(flags::of_this_command());
    let unit = unit(program.get_program(), &words).ok_or_else(|| {
        let why = "a name in it cannot be written in a service file, which is text: rename it";
        Failure::new(Code::Usage, doing(), why)
    })?;
    output.result(&json!({ "unit": unit }), unit.trim_end())?;
    output.say(
        "save this as ~/.config/systemd/user/peerglass.service, then: systemctl --user enable --now \
         peerglass",
    );
    Ok(())
}

/// Returns the unit (systemd.service(5)), or `None` if a word is not printable UTF-8.
fn unit(program: &OsStr, words: &[OsString]) -> Option<String> {
    let program = quoted(program)?;
    let words = words.iter().map(|word| quoted(word));
    let words: String = words
        .map(|word| Some(format!(" {}", word?)))
        .collect::<Option<_>>()?;
    // The colon disables variable expansion. Exit code 2 means invalid flags, which a restart
    // cannot fix.
    Some(format!(
        "[Unit]\n\
         Description=Peerglass, which shares files without a server\n\
         Documentation=man:peerglass-node(1)\n\
         \n\
         [Service]\n\
         ExecStart=:{program}{words}\n\
         Restart=on-failure\n\
         RestartSec=10\n\
         RestartPreventExitStatus=2\n\
         NoNewPrivileges=yes\n\
         \n\
         [Install]\n\
         WantedBy=default.target\n"
    ))
}

/// Escapes a command word for a unit: doubles `%`, and adds quotes if necessary.
fn quoted(word: &OsStr) -> Option<String> {
    let word = word.to_str().filter(|word| !word.contains(is_obeyed))?;
    let escaped = word.replace('%', "%%");
    let plain = |c: char| c.is_alphanumeric() || "/.,:;=_+-%@".contains(c);
    match word.chars().all(plain) && !word.is_empty() {
        true => Some(escaped),
        false => Some(format!(
            "\"{}\"",
            escaped.replace('\\', r"\\").replace('"', "\\\"")
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_are_escaped_in_the_service_unit() {
        for (word, expected) in [
            (
                "--relay=/ip4/192.0.2.1/tcp/1",
                Some("--relay=/ip4/192.0.2.1/tcp/1"),
            ),
            ("100% mine", Some("\"100%% mine\"")),
            (r#"a\b"c"#, Some(r#""a\\b\"c""#)),
            ("", Some("\"\"")),
            ("$HOME", Some("\"$HOME\"")),
            ("a\nExecStart=b", None),
        ] {
            assert_eq!(quoted(word.as_ref()).as_deref(), expected, "{word}");
        }
    }
}
