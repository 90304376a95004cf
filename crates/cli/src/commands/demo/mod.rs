//! `peerglass demo`: real nodes share a real file, simulated peers do the same with the same code,
//! and the results are shown side by side.

mod file;
mod real;
mod replay;
mod table;

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use peerglass_archive::WholeFile;
use peerglass_files::internal::ErrorExt;
use peerglass_lab::{Findings, Scenario};
use peerglass_runs::{Options, Outcome};
use peerglass_trace::Capture;
use serde::Serialize;

use crate::args::DemoArgs;
use crate::commands::{examples, sim};
use crate::destination::is_in;
use crate::failure::{Code, Failure, While};
use crate::hint::Hint;
use crate::output::{Output, name};
use crate::signals::{self, Interruption};

/// The archive that is shared when no file is given.
const ARCHIVE: &str = "peerglass.tar";
/// The other files and directories that a demo writes.
const OUTPUTS: [&str; 6] = [
    "real",
    "simulated",
    "summary.json",
    "summary.txt",
    replay::PAGE,
    replay::RUN,
];

#[derive(Serialize)]
struct Shown {
    file: String,
    bytes: u64,
    real: real::Summary,
    simulated: peerglass_lab::Summary,
    records: String,
    replay: String,
}

/// Runs the command.
pub(crate) async fn run(args: &DemoArgs, output: Output) -> Result<(), Failure> {
    let out = &args.out;
    if let Some(file) = &args.file {
        file::size(file)?;
    }
    prepare(out, args.file.as_deref()).while_doing(|| {
        format!(
            "use the directory {} (choose another with --out)",
            name(out)
        )
    })?;
    let file = match &args.file {
        Some(file) => file.clone(),
        None => file::make(&out.join(ARCHIVE))?,
    };
    let bytes = file::size(&file)?;
    output.say(format_args!(
        "1. A real network: {} nodes on this machine share {}",
        real::NODES,
        name(&file)
    ));
    let mut interruption: Interruption = Box::pin(signals::interruption());
    let real = real::run(&file, &out.join("real"), &mut interruption, output).await?;
    output.say("2. A simulated network runs the same code on the same file, and peers crash.");
    let simulated = simulation(
        &file,
        args.peers,
        &out.join("simulated"),
        &mut interruption,
        output,
    )
    .await?;
    let Findings::Files(summary) = &simulated.summary else {
        let why = "its scenario shares no files";
        return Err(Failure::new(Code::Failed, "compare both worlds", why));
    };
    replay::write(out)?;
    let results = table::results(&real, summary);
    let text = results.clone() + &table::messages(&real, summary);
    let shown = Shown {
        file: file.display().to_string(),
        bytes,
        real,
        simulated: (**summary).clone(),
        records: out.display().to_string(),
        replay: out.join(replay::PAGE).display().to_string(),
    };
    let json =
        serde_json::to_string_pretty(&shown).while_doing(|| "write the summary".to_owned())?;
    WholeFile::write(&out.join("summary.json"), &(json + "\n"))
        .and_then(|()| WholeFile::write(&out.join("summary.txt"), &text))
        .while_doing(|| format!("write the summary into {}", name(out)))?;
    output.result(
        &shown,
        format_args!(
            "\n{results}{}\n\n{}",
            sim::speed(&simulated),
            next_steps(out)
        ),
    )
}

/// Creates the demo's directory. Fails if the demo would replace the file to be shared, or anything
/// that an earlier demo did not write.
fn prepare(out: &Path, file: Option<&Path>) -> io::Result<()> {
    let refuse = |path: &Path, what: &str| {
        let why = format!("{} {what}, and a demo would replace it", name(path));
        Err(io::Error::new(io::ErrorKind::AlreadyExists, why))
    };
    let is_demo = out.join("real").is_dir();
    let mut outputs = OUTPUTS.iter().chain([&ARCHIVE]).map(|name| out.join(name));
    if let Some(other) = outputs.find(|path| !is_demo && path.exists()) {
        return refuse(&other, "was not created by a demo");
    }
    let outputs = OUTPUTS.map(|name| out.join(name));
    let outputs: Vec<&Path> = outputs.iter().map(PathBuf::as_path).collect();
    if let Some(file) = file.filter(|file| is_in(file, &outputs)) {
        return refuse(file, "is to be shared");
    }
    fs::create_dir_all(out.join("real"))?;
    // Otherwise an interrupted demo would leave the summary of an earlier one.
    for summary in ["summary.json", "summary.txt"] {
        match fs::remove_file(out.join(summary)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    Ok(())
}

/// Simulates on a separate thread, so that Ctrl-C is still handled.
async fn simulation(
    file: &Path,
    peers: u32,
    dir: &Path,
    interruption: &mut Interruption,
    output: Output,
) -> Result<Outcome, Failure> {
    let file = file.to_owned();
    let dir = dir.to_owned();
    let simulating = tokio::task::spawn_blocking(move || simulate(&file, peers, &dir, output));
    tokio::select! {
        done = simulating => done.while_doing(|| "simulate".to_owned())?,
        () = interruption => Err(signals::interrupted()),
    }
}

fn simulate(file: &Path, peers: u32, dir: &Path, output: Output) -> Result<Outcome, Failure> {
    let name = file
        .file_name()
        .map_or_else(|| "the file".into(), |name| name.to_string_lossy());
    let mut scenario = scenario()?.with_content(&name, file).with_peers(peers);
    extend(&mut scenario, file::size(file)?);
    let options = Options {
        capture: Some(Capture::Summary),
        out: Some(dir.to_owned()),
        force: true,
        ..Options::default()
    };
    sim::simulate(
        scenario,
        &options,
        &peerglass_runs::Window::default(),
        output,
    )
}

/// Returns the scenario that is simulated.
fn scenario() -> Result<Scenario, Failure> {
    let (path, text) = examples::FIRST_LOOK;
    let text = text().while_doing(|| format!("read {path}"))?;
    Scenario::parse_elsewhere(&text, path.as_ref())
        .blaming_input(|| "use the demo's scenario".to_owned())
}

/// Makes the run long enough for every download of `bytes`. It allows twice the time that the
/// publishers' uplinks need, because some of the publishers crash.
fn extend(scenario: &mut Scenario, bytes: u64) {
    let (Some(content), Some(up)) = (scenario.content.first(), scenario.network.up) else {
        return;
    };
    let copies = (f64::from(content.fetchers) / f64::from(content.publishers)).max(1.0);
    let sending = Duration::from_secs((2.0 * copies * bytes as f64 / up.0) as u64);
    let end = content.fetch_at.0 + content.fetch_within.0 + sending;
    scenario.duration.0 = scenario.duration.0.max(end);
}

fn next_steps(out: &Path) -> String {
    format!(
        "Open {} in a browser to watch a small swarm. Then try:\n  {}\n  {} --seed 2 --peers 200\n\
         More is in {}: summary.txt, and each real node's records in real/.",
        name(&out.join(replay::PAGE)),
        Hint::new("inspect").arg(out.join("simulated")),
        Hint::new("sim").arg(out.join("simulated/scenario.toml")),
        name(out),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_fetcher_that_stays_up_finishes_whatever_the_size() {
        for mebibytes in test_support::sized(vec![150], vec![1, 42, 2000]) {
            let scenario = scenario().unwrap();
            let mut scenario = scenario.with_peers(test_support::sized(200, 1000));
            scenario.content[0].size = Some(peerglass_lab::units::Size(mebibytes << 20));
            extend(&mut scenario, mebibytes << 20);
            let mut run = peerglass_lab::Run::new(scenario, 1, peerglass_trace::Off).unwrap();
            run.run(|_| ());
            let content = &run.summary().contents[0];
            assert!(content.whole > content.fetchers / 2, "{content:?}");
            assert_eq!(
                (content.failed, content.under_way),
                (0, 0),
                "{mebibytes} MiB"
            );
        }
    }

    #[test]
    fn a_directory_with_other_files_is_left_alone() {
        let folder = tempfile::tempdir().unwrap();
        let theirs = folder.path().join("summary.txt");
        fs::write(&theirs, "of something else").unwrap();
        assert!(prepare(folder.path(), None).is_err());
        assert_eq!(fs::read(&theirs).unwrap(), b"of something else");

        let out = folder.path().join("demo");
        prepare(&out, Some(&theirs)).unwrap();
        let copy = out.join("real/fetched");
        fs::write(&copy, "fetched").unwrap();
        assert!(prepare(&out, Some(&copy)).is_err());
        fs::write(out.join("summary.txt"), "an earlier demo's").unwrap();
        prepare(&out, Some(&theirs)).unwrap();
        assert!(!out.join("summary.txt").exists());
    }
}
