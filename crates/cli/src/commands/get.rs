//! `peerglass get`: downloads and verifies a share.
//!
//! The share is named by a short *code* such as `417-ocean-violin`, by a *ticket* (CID, peer id and
//! addresses), or by a CID alone.

use std::fmt::Display;
use std::fs::File;
use std::io::{self, BufRead, BufReader, IsTerminal, Stdin, Write};
use std::sync::{LazyLock, Mutex, PoisonError};

use indicatif::HumanBytes;
use peerglass_core::internal::pasted;
use peerglass_core::internal::text_input::Decoder;
use peerglass_core::plain::{lines, one_line};
use peerglass_files::internal::{
    Accept, Delivery, ErrorExt, FilesExt, GetOptionsExt, Query, Seeding, read_text,
};
use peerglass_files::{Fetched, GetOptions, Offer, SharedFile};
use peerglass_node::ticket::{Ticket, TicketError};
use serde_json::json;

use crate::args::{GetArgs, duration};
use crate::commands::{changes, kept, piped};
use crate::failure::{Code, Failure, While};
use crate::output::{MAX_NAMED, Output, count};
use crate::routers::describe_connections;
use crate::running::client_with;
use crate::signals;

/// The environment variable that replaces the argument.
const VARIABLE: &str = "PEERGLASS_CODE";
/// The text before the code in the line that the sender prints.
const COMMAND: &str = "peerglass get ";
const CONFIRMING: &str = "fetch without confirmation";

/// Runs the command.
pub(crate) async fn run(args: &GetArgs, output: Output) -> Result<(), Failure> {
    let seeding = seeding(args, output)?;
    let what = match &args.what {
        Some(what) => what.clone(),
        None => ask_for_code().await?,
    };
    let (query, only) = Query::with_paths(without_command(&what)?, &args.inside)?;
    let files = client_with(&args.node, args.anywhere, args.patience, output)?;
    if args.list {
        let all = files.contents_of(query, only).await?;
        return all.iter().try_for_each(|it| output.item(it, row(it)));
    }
    let accept = match args.yes {
        true => Accept::Confirmed(|_, _| Box::pin(async { Ok(true) })),
        false => Accept::Confirmed(|code, offers| Box::pin(confirm(code, offers))),
    };
    let print = &mut |it: Delivery| match it.content {
        Some(file) if it.is_text => print_text(&it.fetched, file, output),
        Some(file) => piped::copy_to_output(file),
        None => {
            let cause = match args.update {
                true => changes::Cause::Update,
                false => changes::Cause::Download,
            };
            let changes = changes::lines(&it.fetched.changes, &it.fetched.path, cause);
            output.result(&it.fetched, text(&it.fetched) + &changes)
        }
    };
    let out = args.out.as_deref();
    let options = GetOptions::new().overwrite(args.overwrite).seeding(seeding);
    let options = only
        .iter()
        .fold(options.update(args.update), GetOptions::only);
    if args.keep {
        return kept::hand_over(args, query, options, accept, output).await;
    }
    let options = options.max_named((!output.json).then_some(MAX_NAMED));
    files.get_each(query, out, options, accept, print).await
}

/// Returns how long to serve after the download, if at all.
fn seeding(args: &GetArgs, output: Output) -> Result<Option<Seeding>, Failure> {
    if !args.seed && args.seed_time.is_none() && args.seed_ratio.is_none() {
        return Ok(None);
    }
    if args.out.as_deref().is_some_and(piped::is_stdio) {
        let why = "standard output cannot be read again: give -o a path, or do not seed";
        return Err(Failure::new(Code::Usage, "seed", why));
    }
    let is_unit = |word: &&String| ["s", "min", "h"].contains(&word.as_str());
    let is_time = |word: &&String| is_unit(word) || duration(word).is_ok();
    if let Some(word) = args.inside.last().filter(is_time) {
        output.warn(format_args!(
            "`{word}` is taken as a path in the share: for a time, write --seed-time 10min"
        ));
    }
    let mut seeding = Seeding::default();
    seeding.time = args.seed_time;
    seeding.ratio = args.seed_ratio;
    Ok(Some(seeding))
}

/// Returns the code from the environment, or else from standard input.
async fn ask_for_code() -> Result<String, Failure> {
    let doing = || "read the code".to_owned();
    let given = std::env::var_os(VARIABLE).unwrap_or_default();
    let mut code = given.to_string_lossy().trim().to_owned();
    if code.is_empty() {
        eprint!("code or ticket: ");
        let line = read_pasted_line().await?.blaming_input(doing);
        // A terminal has echoed the end of the line.
        if !io::stdin().is_terminal() || !matches!(line, Ok(Some(_))) {
            eprintln!();
        }
        code = with_later_lines(line?.unwrap_or_default()).await?;
    }
    if code.is_empty() {
        let why = format!(
            "none was entered: type it, set {VARIABLE}, or give CODE|TICKET|CID as an argument \
             (see --help)"
        );
        return Err(Failure::new(Code::Usage, doing(), why));
    }
    Ok(code)
}

/// Returns the code or ticket in `text`: the line that the sender prints may be pasted whole.
fn without_command(text: &str) -> Result<&str, Failure> {
    match pasted::unquote(text).trim_start().strip_prefix(COMMAND) {
        Some(rest) if rest.contains(" -") => {
            let why = "that is a command with options: run it in the shell instead";
            Err(Failure::new(Code::Usage, "read the code", why))
        }
        Some(rest) => Ok(rest.trim()),
        None => Ok(text),
    }
}

/// Appends the further lines of a ticket that a mail program has wrapped.
async fn with_later_lines(mut text: String) -> Result<String, Failure> {
    let is_incomplete = |text: &str| {
        let ticket = without_command(text).unwrap_or(text);
        let ticket = ticket.split('/').next().unwrap_or_default();
        ticket.parse::<Ticket>() == Err(TicketError::Checksum)
    };
    while is_incomplete(&text) {
        if io::stdin().is_terminal() {
            eprint!("rest of the ticket, or Enter: ");
        }
        match read_pasted_line().await? {
            Ok(Some(line)) if !line.is_empty() => text.push_str(&line),
            _ => break,
        }
    }
    Ok(text)
}

/// Like [`read_line`], but skips code fences and the empty lines of a mail. In a terminal, an empty
/// line is the user's answer.
async fn read_pasted_line() -> Result<io::Result<Option<String>>, Failure> {
    let is_answer = |line: &str| line.is_empty() && io::stdin().is_terminal();
    loop {
        match read_line().await? {
            Ok(Some(line)) if pasted::trim(&line).is_empty() && !is_answer(&line) => {}
            line => return Ok(line),
        }
    }
}

/// Shows what would be fetched, and returns whether the user wants it.
async fn confirm(code: &impl Display, offers: &[Offer]) -> Result<bool, Failure> {
    let line = |offer: &Offer| {
        let name = if offer.is_text() {
            "a text"
        } else {
            &offer.name
        };
        format!("\n  {}  {}", one_line(name), HumanBytes(offer.bytes))
    };
    let lines: String = offers.iter().map(line).collect();
    // Printed even with `--json`, because scripts have to answer too.
    eprintln!("{code} is for:{lines}\nfetch it? [Y/n]");
    // A refusal can end the share, so a typing mistake must not count as one.
    while let Some(answer) = read_line().await?.while_doing(|| CONFIRMING.to_owned())? {
        match answer.to_lowercase().as_str() {
            "" | "y" | "yes" => return Ok(true),
            "n" | "no" => return Ok(false),
            _ => eprintln!("answer y or n"),
        }
    }
    let why = "standard input ended without an answer: --yes skips the confirmation";
    Err(Failure::new(Code::Usage, CONFIRMING, why))
}

/// Reads a line without the white space around it, or `None` at the end of standard input. The
/// outer error is Ctrl-C.
async fn read_line() -> Result<io::Result<Option<String>>, Failure> {
    // One decoder serves all calls, because it detects the encoding from the first line.
    static INPUT: LazyLock<Mutex<Decoder<BufReader<Stdin>>>> =
        LazyLock::new(|| Mutex::new(Decoder::new(BufReader::new(io::stdin()))));
    let line = tokio::task::spawn_blocking(|| {
        let mut input = INPUT.lock().unwrap_or_else(PoisonError::into_inner);
        let mut line = String::new();
        let length = input.read_line(&mut line)?;
        Ok((length > 0).then(|| line.trim().to_owned()))
    });
    tokio::select! {
        line = line => Ok(line.map_err(io::Error::other).flatten()),
        () = signals::interruption() => Err(signals::interrupted()),
    }
}

/// Prints a text: escaped for a terminal, and exactly as it is for a program.
fn print_text(fetched: &Fetched, file: File, output: Output) -> Result<(), Failure> {
    if !output.json && !io::stdout().is_terminal() {
        return piped::copy_to_output(file);
    }
    let text = read_text(file)?;
    if output.json {
        let result = json!({ "cid": fetched.cid, "bytes": fetched.bytes, "text": text });
        return output.item(&result, "");
    }
    let text = text.replace("\r\n", "\n");
    let text = lines(text.strip_suffix('\n').unwrap_or(&text));
    writeln!(io::stdout(), "{text}").while_doing(|| "write to standard output".to_owned())
}

/// Returns a line of `--list`.
fn row(file: &SharedFile) -> String {
    let size = HumanBytes(file.bytes).to_string();
    let path = one_line(&file.path);
    match &file.link {
        Some(target) => format!("{:>11}  {path} -> {}", "link", one_line(target)),
        None => format!("{size:>11}  {path}"),
    }
}

fn text(fetched: &Fetched) -> String {
    if fetched.was_present {
        let path = one_line(&fetched.path);
        let bytes = fetched.bytes;
        return format!("{path}: {bytes} bytes, verified; all of it was there already");
    }
    let speed = fetched.bytes_received as f64 / fetched.seconds.max(1e-9) / f64::from(1 << 20);
    let digits = if speed < 10.0 { 2 } else { 0 };
    let resumed = if fetched.bytes_found > 0 {
        // Blocks are slightly larger than the file data that they hold.
        let found = fetched.bytes_found.min(fetched.bytes);
        format!("; {found} bytes were here already")
    } else {
        String::new()
    };
    let blocks = count(fetched.blocks, "block");
    let peers = count(u64::from(fetched.sources), "peer");
    let ways = match fetched.ways.is_empty() {
        true => String::new(),
        false => format!(" ({})", describe_connections(&fetched.ways)),
    };
    let whole = match fetched.left_out.is_empty() {
        true => "verified",
        false => "not whole",
    };
    format!(
        "{}: {} bytes, {whole}; {blocks} from {peers}{ways} in {:.2} s ({speed:.digits$} MiB/s){resumed}",
        one_line(&fetched.path),
        fetched.bytes,
        fetched.seconds
    )
}
