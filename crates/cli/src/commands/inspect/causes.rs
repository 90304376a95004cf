//! The causes and effects of a record.

use peerglass_archive::OperationAt;
use peerglass_files::internal::ErrorExt;
use peerglass_trace::follow::{self, End, Follow, Until};
use peerglass_trace::{Row, Walk};

use crate::args::{Followed, OperationName};
use crate::commands::trace::operations;
use crate::failure::{Code, Failure};
use crate::output::{Output, count};
use crate::recording::{Recorded, Rows, filter};

/// The default maximum number of records to show.
const DEFAULT_LIMIT: usize = 1000;

impl Followed {
    /// Returns the record to start from. For an operation, this is the cause of its first step: a
    /// command, a message or a timer.
    fn first(&self, recorded: &Recorded) -> Result<u64, Failure> {
        let name = match self {
            Followed::Record(seq) => return Ok(*seq),
            Followed::Operation(name) => name,
        };
        let operation = unique_operation(recorded, name)?;
        let begin = row(recorded, operation.first)?.ok_or_else(|| missing(operation.first))?;
        Ok(begin.cause.unwrap_or(begin.seq))
    }
}

/// Returns the operation that `name` matches. Fails unless there is exactly one.
fn unique_operation(recorded: &Recorded, name: &OperationName) -> Result<OperationAt, Failure> {
    let mut found = operations(recorded, name)?;
    let why = match found.len() {
        0 => "no step of it was recorded",
        1 => return Ok(found.remove(0)),
        _ => "these are several: name one, as in p12:kad#7",
    };
    Err(Failure::new(
        Code::NotFound,
        "follow the operation",
        format!("{why}; `peerglass trace RUN` lists what there is"),
    ))
}

/// Returns a title and the records to export: for an operation, its steps and messages, as in
/// `peerglass trace`; for a record, all of its effects.
pub(super) fn select(recorded: &Recorded, followed: &Followed) -> Result<(String, Rows), Failure> {
    match (followed, recorded) {
        (Followed::Operation(name), Recorded::Stored(stored)) => {
            let at = unique_operation(recorded, name)?;
            // Of the records around the operation, `walk.add` accepts those that belong to it.
            let mut walk = Walk::new(at.peer, &at.name());
            let rows = stored.around(&at)?.filter_map(move |row| match row {
                Ok(row) => walk.add(&row).then_some(Ok(row)),
                Err(error) => Some(Err(error.into())),
            });
            Ok((format!("{}:{}", at.peer, at.name()), Box::new(rows)))
        }
        _ => {
            let seq = followed.first(recorded)?;
            row(recorded, seq)?.ok_or_else(|| missing(seq))?;
            let mut follow = Follow::everything_after(seq);
            let rows = recorded.rows(filter(&format!("seq >= {seq}")).as_ref())?;
            let rows = rows.filter(move |row| {
                let is_part = |row| follow.add(row).is_some();
                row.as_ref().map_or(true, is_part)
            });
            Ok((format!("all that record {seq} led to"), Box::new(rows)))
        }
    }
}

/// Shows a record and all of its effects.
pub(super) fn show_effects(
    recorded: &Recorded,
    followed: &Followed,
    limit: Option<usize>,
    output: Output,
) -> Result<(), Failure> {
    let seq = followed.first(recorded)?;
    let mut follow = Follow::everything_after(seq).at_most(limit.unwrap_or(DEFAULT_LIMIT));
    for row in recorded.rows(filter(&format!("seq >= {seq}")).as_ref())? {
        let row = row?;
        if let Some(depth) = follow.add(&row) {
            let indent = 2 * depth.min(20) as usize;
            output.line(format_args!("{:indent$}{row}", ""))?;
        }
        if follow.is_cut() {
            output.say(format_args!(
                "… and more than {}: --limit says how many are shown",
                count(follow.members() as u64, "record")
            ));
            return Ok(());
        }
    }
    if follow.members() == 0 {
        Err(missing(seq))
    } else {
        Ok(())
    }
}

/// Shows the causal chain of a record, starting at a command, a timer or a fault.
pub(super) fn show_causes(recorded: &Recorded, seq: u64, output: Output) -> Result<(), Failure> {
    let chain = match recorded {
        Recorded::Stored(stored) => stored.why(seq)?,
        Recorded::Live(_) => follow::why(seq, Until::Origin, |seq| row(recorded, seq))?,
    };
    if chain.rows.is_empty() {
        return Err(missing(seq));
    }
    for row in &chain.rows {
        output.line(row)?;
    }
    match chain.end {
        End::Outside | End::Trigger => {}
        End::Missing(seq) => output.warn(format_args!(
            "record {seq}, which led to this, is not in the run"
        )),
        End::NotOlder(seq) => output.warn(format_args!(
            "record {seq} is recorded as the cause of an earlier record: the run is damaged"
        )),
        End::TooLong => output.warn("the causal chain is truncated: it is too long to be followed"),
    }
    Ok(())
}

pub(super) fn row(recorded: &Recorded, seq: u64) -> Result<Option<Row>, Failure> {
    recorded
        .rows(filter(&format!("seq == {seq}")).as_ref())?
        .next()
        .transpose()
}

pub(super) fn missing(seq: u64) -> Failure {
    Failure::new(
        Code::NotFound,
        format!("show record {seq}"),
        "no record has this number: `peerglass inspect RUN` says how many there are",
    )
}
