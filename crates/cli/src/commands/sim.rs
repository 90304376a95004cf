//! `peerglass sim`: run a scenario in the simulator.

use std::path::Path;
use std::process::ExitCode;

use peerglass_core::plain::one_line;
use peerglass_files::internal::ErrorExt;
use peerglass_lab::internal::{is_earlier_case, source_text};
use peerglass_lab::invariants::InvariantName;
use peerglass_lab::scenario::ProtocolSpec;
use peerglass_lab::{Panic, Scenario, Violation};
use peerglass_runs::{Options, Outcome, Window};

use crate::args::{Contents, SimArgs};
use crate::failure::{Code, Failure, While, of_run};
use crate::hint::Hint;
use crate::output::{Output, Units, count, name};
use crate::panics;
use crate::suggestions::Input;

/// Runs the command.
pub(crate) fn run(args: &SimArgs, output: Output) -> Result<ExitCode, Failure> {
    if args.real {
        return run_real(args, output);
    }
    let options = Options {
        seed: args.seed,
        peers: args.peers,
        laws: args.check.clone(),
        capture: args.capture.map(Contents::resolve),
        out: args.out.clone(),
        threads: args.threads.into(),
        force: args.force,
    };
    let scenario = load(&args.scenario)?;
    // The run resizes the scenario itself, to name `--peers` in the command that replays it.
    resize(scenario.clone(), args.peers)?;
    for warning in scenario.warnings() {
        output.warn(warning);
    }
    let window =
        Window::new(args.start.map(|it| it.0), args.end.map(|it| it.0)).filter(args.filter.clone());
    let outcome = simulate(scenario.clone(), &options, &window, output)?;
    if args.check.is_none() {
        warn_of_panics(&outcome, output);
    } else if outcome.broken.is_none() {
        refuse_python_case(&args.scenario, source_text(&scenario))?;
        if is_earlier_case(source_text(&scenario)) {
            output.warn(format_args!(
                "this pass proves nothing if the counterexample {} no longer fits: an earlier \
                 version saved it, and seeded runs have changed since. Search again with `{}`",
                name(&args.scenario),
                Hint::new("hunt").arg(&args.scenario)
            ));
        }
    }
    let invariants = args.check.as_ref().map_or_else(String::new, |invariants| {
        format!(
            "\n  invariants {invariants}: {}",
            if outcome.broken.is_some() {
                "violated"
            } else {
                "held"
            }
        )
    });
    // The scenario's `[[expect]]` entries that the run did not meet.
    let unmet = outcome.unmet.iter().map(|unmet| format!("\n  {unmet}"));
    // The verdicts come first, between the title and the metrics.
    let title = heading(outcome.summary.title(), scenario.peers, args.peers);
    let metrics = outcome.summary.metrics();
    let text = format_args!(
        "{title}{invariants}{}\n{metrics}{}{}",
        unmet.collect::<String>(),
        faults(&outcome.faults),
        speed(&outcome),
    );
    match &outcome.broken {
        Some(broken) => output.result(
            &outcome,
            format_args!(
                "{text}\n{}\n  replay     {}",
                describe_violation(&broken.violation),
                one_line(&broken.replay)
            ),
        )?,
        None => output.result(&outcome, text)?,
    }
    if let Some(dir) = &args.out {
        output.say(format_args!("records and summary are in {}", name(dir)));
    }
    record_violation(scenario, &options, &outcome, output);
    Ok(if outcome.broken.is_some() || !outcome.unmet.is_empty() {
        Code::Broken.into()
    } else {
        ExitCode::SUCCESS
    })
}

/// Fails if `file` is a counterexample that was found with Python code. This command runs without
/// that code, so the absence of a violation proves nothing.
fn refuse_python_case(file: &Path, text: &str) -> Result<(), Failure> {
    let doing = || format!("check the scenario {}", name(file));
    // `python/peerglass/_search/case.py` writes this line.
    let first_line = text.lines().next().unwrap_or_default();
    let Some(header) = first_line.strip_prefix("# peerglass-case ") else {
        return Ok(());
    };
    let header: serde_json::Value = serde_json::from_str(header).blaming_input(doing)?;
    let code = match header["protocol"].as_str() {
        Some("Kademlia" | "Discovery") => "a Python class",
        _ if header["invariants"][0].is_string() => "Python invariants",
        _ => return Ok(()),
    };
    let why = format!(
        "it is a counterexample that was found with {code}, which `sim` cannot run: use `{}`, or \
         leave out --check",
        Hint::new("recheck").arg("SCENARIO.py").arg(file)
    );
    Err(Failure::new(Code::Usage, doing(), why))
}

/// Records the moments before a violation. A failure is only a warning: the verdict stands.
fn record_violation(scenario: Scenario, options: &Options, outcome: &Outcome, output: Output) {
    let Some(broken) = &outcome.broken else {
        return;
    };
    let total = broken.violation.time.as_nanos().max(1);
    let bar = output.bar("recording the violation", Units::Percent, total);
    let recorded = peerglass_runs::record_violation(scenario, options, outcome, |now| {
        bar.set(now.as_nanos(), total)
    });
    drop(bar);
    match recorded {
        // A warning, so that scripts with --json learn the place too.
        Ok(Some(dir)) => output.warn(format_args!(
            "the moments before the violation are recorded in {}",
            name(&dir)
        )),
        Ok(None) => {}
        Err(why) => output.warn(format_args!(
            "the violation is not recorded: {why}. Use --capture full with --out"
        )),
    }
}

/// Runs the scenario on real peers.
fn run_real(args: &SimArgs, output: Output) -> Result<ExitCode, Failure> {
    let scenario = load(&args.scenario)?;
    let written_for = scenario.peers;
    let scenario = resize(scenario, args.peers)?;
    for warning in scenario.live_warnings() {
        output.warn(warning);
    }
    let seed = args.seed.unwrap_or(scenario.seed);
    let total = scenario.duration.0.as_nanos() as u64;
    let bar = output.bar("in real time", Units::Percent, total);
    let out = args.out.as_deref();
    let outcome = peerglass_runs::run_real(scenario, seed, out, |now| {
        bar.set(now.as_nanos(), total);
    })
    .map_err(of_run)?;
    drop(bar);
    let unmet = outcome.unmet.iter().map(|unmet| format!("\n  {unmet}"));
    let title = heading(outcome.summary.title(), written_for, args.peers);
    let metrics = outcome.summary.metrics();
    output.result(
        &outcome,
        format_args!("{title}{}\n{metrics}", unmet.collect::<String>()),
    )?;
    if let Some(out) = out {
        output.say(format_args!(
            "the records of all peers are in {}",
            name(out)
        ));
    }
    Ok(if outcome.unmet.is_empty() {
        ExitCode::SUCCESS
    } else {
        Code::Broken.into()
    })
}

/// Returns a report's title. The title may state the number of peers, so a note is appended if
/// `--peers` has changed that.
fn heading(title: &str, written_for: u32, peers: Option<u32>) -> String {
    let title = one_line(title);
    match peers {
        Some(peers) if peers != written_for => format!(
            "{title}\n  resized    to {} by --peers; the scenario is written for {written_for}",
            count(peers.into(), "peer")
        ),
        _ => title.to_string(),
    }
}

/// Reads the scenario in a file.
pub(crate) fn load(file: &Path) -> Result<Scenario, Failure> {
    Scenario::load_about(file, peerglass_catalog::protocols())
        .map_err(|error| Input::Scenario.explain(file, error))
        .blaming_input(|| format!("use the scenario {}", name(file)))
}

/// Applies `--peers`, and checks the protocol's own rules again. The general rules are not checked:
/// a group or a fault may be left without peers, and so may the workloads of file sharing.
pub(crate) fn resize(scenario: Scenario, peers: Option<u32>) -> Result<Scenario, Failure> {
    let Some(peers) = peers else {
        return Ok(scenario);
    };
    let scenario = scenario.with_peers(peers);
    let named = scenario.protocol.as_ref().map(ProtocolSpec::name);
    let mut protocols = peerglass_catalog::protocols().iter();
    if let Some(protocol) = protocols.find(|it| Some(it.name()) == named) {
        protocol.check(&scenario).blaming_input(|| {
            format!("use --peers {peers} (leave it out, and change `peers` in the file)")
        })?;
    }
    Ok(scenario)
}

/// Runs a scenario with a progress bar.
pub(crate) fn simulate(
    scenario: Scenario,
    options: &Options,
    window: &Window,
    output: Output,
) -> Result<Outcome, Failure> {
    let total = scenario.duration.0.as_nanos() as u64;
    let bar = output.bar("simulating", Units::Percent, total);
    peerglass_runs::run_window(scenario, options, window, |now| {
        bar.set(now.as_nanos(), total)
    })
    .map_err(of_run)
}

/// Formats an invariant violation, with the source location if it is a panic.
pub(crate) fn describe_violation(violation: &Violation) -> String {
    // Only the last panic's location is known, and with this invariant it ended the run.
    match panics::last().filter(|_| violation.law == InvariantName::Panic.name()) {
        Some(place) => format!("{violation}\n  where      {place}"),
        None => violation.to_string(),
    }
}

/// Formats the simulation speed. It is not part of the summary, which is the same on every
/// computer.
pub(crate) fn speed(outcome: &Outcome) -> String {
    let seconds = outcome.wall.as_secs_f64();
    let caveat = match cfg!(debug_assertions) {
        true => {
            "\n  note       speeds of a debug build are not representative: try a release build"
        }
        false => "",
    };
    format!(
        "  speed      {} events in {seconds:.2} s of real time, {:.0} a second{caveat}",
        outcome.events,
        outcome.events as f64 / seconds.max(1e-9)
    )
}

/// Formats the scheduled faults, indented like the rest of the summary.
fn faults(plan: &str) -> String {
    // Braces mark a group of the scenario, but this one is built in.
    plan.replace("{all}", "all peers")
        .lines()
        .enumerate()
        .map(|(i, line)| format!("  {:<10} at {line}\n", if i == 0 { "faults" } else { "" }))
        .collect()
}

/// Warns of the first panic in a protocol. It crashes the peer without failing the run, so it is
/// easy to overlook.
fn warn_of_panics(outcome: &Outcome, output: Output) {
    let Some(Panic {
        time,
        peer,
        record,
        message,
    }) = outcome.panics.first()
    else {
        return;
    };
    let record = record.map_or_else(String::new, |record| format!(", record {record}"));
    let more = if outcome.panics.len() > 1 {
        format!(
            " (and {} more)",
            count(outcome.panics.len() as u64 - 1, "panic")
        )
    } else {
        String::new()
    };
    output.warn(format_args!(
        "a handler of {peer} panicked at {time} s{record}, and the peer \
                              crashed: {}{more}\n  replay     {}",
        one_line(message),
        one_line(outcome.replay("panic"))
    ));
}
