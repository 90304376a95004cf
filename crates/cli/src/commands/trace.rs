//! `peerglass trace`: one operation, step by step.

mod terms;

use peerglass_archive::{OperationAt, Recorded};
use peerglass_core::plain::one_line;
use peerglass_files::internal::ErrorExt;
use peerglass_trace::{Outline, Walk, export};
use serde::Serialize;

use self::terms::Terms;
use crate::args::{OperationName, TraceArgs};
use crate::destination::Destination;
use crate::failure::{Code, Failure};
use crate::hint::Hint;
use crate::output::{Output, count, name};
use crate::recording::{self, filter};

/// The maximum number of operations in the text listing.
const MAX_LISTED: usize = 50;

#[derive(Serialize)]
struct Listed {
    operations: Vec<Entry>,
}

#[derive(Serialize)]
struct Entry {
    peer: u32,
    operation: String,
    /// The kind of operation: `find node`, `fetch`.
    what: String,
    /// The target, abbreviated: a key, a peer or a name.
    of: Option<String>,
    /// The outcome: `2 hops, found`.
    end: String,
    first_record: u64,
    last_record: u64,
    steps: u32,
}

/// Runs the command.
pub(crate) fn run(args: &TraceArgs, output: Output) -> Result<(), Failure> {
    let recorded = recording::open(&args.run)?;
    let wanted = args.operation.clone().unwrap_or_default();
    let found = wanted.among(&recorded)?;
    match &found[..] {
        [] => return Err(not_found(args, &recorded)),
        [one] => walk(&recorded, one, output)?,
        // An exact name gets the steps of every match. Number 0 is a peer's maintenance, which
        // never ends.
        _ if wanted.peer.is_some() && wanted.number.is_some() => {
            for one in &found {
                walk(&recorded, one, output)?;
            }
        }
        _ => list(&recorded, found, output)?,
    }
    Ok(())
}

fn not_found(args: &TraceArgs, recorded: &Recorded) -> Failure {
    let has_others = || {
        let all = OperationName::default().among(recorded);
        all.is_ok_and(|all| !all.is_empty())
    };
    let why = if args.operation.is_some() && has_others() {
        let list = Hint::new("trace").arg(&args.run);
        format!("the run has no such operation: `{list}` lists those that it has")
    } else {
        let cause = recording::why_no_steps(Some(&args.run));
        let inspect = Hint::new("inspect").arg(&args.run);
        format!("no steps are recorded: {cause}. `{inspect} --as html` shows its messages")
    };
    let doing = match args.operation {
        Some(_) => "trace the operation",
        None => "list the operations",
    };
    Failure::new(
        Code::NotFound,
        format!("{doing} in {}", name(&args.run)),
        why,
    )
}

/// Lists operations. Maintenance comes last, because every peer has it and it never ends.
fn list(recorded: &Recorded, mut found: Vec<OperationAt>, output: Output) -> Result<(), Failure> {
    found.sort_by_key(|at| at.number == 0);
    let terms = Terms::of(recorded, &found)?;
    let all = found.len();
    if !output.json {
        terms.arrange(&mut found, MAX_LISTED);
        found.truncate(MAX_LISTED);
    }
    let more = all - found.len();
    let outlines = recorded.outlines(&found)?;
    let lines: String = found
        .iter()
        .zip(&outlines)
        .map(|(at, outline)| {
            let name = format!("{}:{}", at.peer, at.name());
            let text = terms.sentence(at).unwrap_or_else(|| outline.to_string());
            format!("{:<24} {}\n", one_line(name).to_string(), one_line(text))
        })
        .collect();
    let more = if more > 0 {
        format!(
            "… and {} more: name a peer (p12) or a number (kad#7) to list fewer",
            count(more as u64, "operation")
        )
    } else {
        String::new()
    };
    let entry = |(at, outline): (&OperationAt, Outline)| Entry {
        peer: at.peer.0,
        operation: at.name(),
        what: outline.what,
        of: outline.of,
        end: outline.end,
        first_record: at.first,
        last_record: at.last,
        steps: at.steps,
    };
    output.result(
        &Listed {
            operations: found.iter().zip(outlines).map(entry).collect(),
        },
        format_args!("{lines}{more}"),
    )
}

impl OperationName {
    /// Returns the operations that match this name.
    fn among(&self, recorded: &Recorded) -> Result<Vec<OperationAt>, Failure> {
        Ok(recorded.operations(self.protocol.as_deref(), self.peer, self.number)?)
    }
}

/// Returns the operations that match `wanted`, in a stored run or at a running node.
pub(crate) fn operations(
    recorded: &recording::Recorded,
    wanted: &OperationName,
) -> Result<Vec<OperationAt>, Failure> {
    match recorded {
        recording::Recorded::Stored(stored) => wanted.among(stored),
        recording::Recorded::Live(live) => OperationAt::among(
            live.rows(filter("kind == step").as_ref()),
            wanted.protocol.as_deref(),
            wanted.peer,
            wanted.number,
        ),
    }
}

/// Prints one operation step by step or, with `--json`, the records that belong to it.
fn walk(recorded: &Recorded, at: &OperationAt, output: Output) -> Result<(), Failure> {
    if !output.json {
        return output.text(format_args!("{}\n", recorded.walk(at)?));
    }
    let mut walk = Walk::new(at.peer, &at.name());
    let part = recorded
        .around(at)?
        .filter(|row| row.as_ref().map_or(true, |row| walk.add(row)));
    let mut out = Destination::output();
    let written = export::write(
        export::Format::JsonLines,
        &export::Options::default(),
        recorded.header(),
        None,
        part,
        &mut out,
    );
    out.finish(written, || "print the operation".to_owned())
        .map(drop)
}

#[cfg(test)]
mod tests {
    use peerglass_core::Peer;

    use super::*;

    #[test]
    fn an_operation_is_named_whole_or_in_part() {
        let name = |peer: Option<u32>, protocol: Option<&str>, number| OperationName {
            peer: peer.map(Peer),
            protocol: protocol.map(str::to_owned),
            number,
        };
        for (text, wanted) in [
            ("p12:kad#7", name(Some(12), Some("kad"), Some(7))),
            ("12:kad#7", name(Some(12), Some("kad"), Some(7))),
            ("p12", name(Some(12), None, None)),
            ("kad#7", name(None, Some("kad"), Some(7))),
            ("p12:#7", name(Some(12), None, Some(7))),
        ] {
            assert_eq!(text.parse(), Ok(wanted), "{text}");
        }
        for text in ["", "kad", "p12:kad", "px:kad#7", "kad#x", "p12:kad#-1"] {
            assert!(text.parse::<OperationName>().is_err(), "{text}");
        }
    }
}
