//! `peerglass mix`: run a node of a mixnet, or create its keys and its directory.
//!
//! The *directory* is the signed list of the nodes, with an *entry* for each. The *authority* is
//! the key that signs it.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::pin::pin;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Subcommand};
use peerglass_core::plain::one_line;
use peerglass_files::internal::ErrorExt;
use peerglass_lab::units::Span;
use peerglass_net::mix::{
    self, Authority, ErrorKind, MixError, Node, NodeStatus, Problem, PublicKey, Role, Traffic,
};
use serde_json::json;

use crate::failure::{Code, Failure};
use crate::output::Output;
use crate::signals;

const DIRECTORY: &str = "mixnet.txt";

#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    subcommand_negates_reqs = true,
    arg_required_else_help = true,
    disable_help_subcommand = true
)]
pub(crate) struct MixArgs {
    /// Folder of the node to run, as `peerglass mix init` has prepared it
    #[arg(required = true)]
    folder: Option<PathBuf>,
    /// The mixnet's signed directory
    #[arg(long, value_name = "FILE", default_value = DIRECTORY)]
    directory: PathBuf,
    /// Key that must have signed the directory. Default: the one that this node first ran with
    #[arg(long, value_name = "KEY")]
    authority: Option<PublicKey>,
    /// Address to listen at. Default: the node's port in the directory, on all interfaces unless
    /// its host is a loopback address
    #[arg(long, value_name = "IP:PORT")]
    listen: Option<SocketAddr>,
    #[command(subcommand)]
    setup: Option<Setup>,
}

#[derive(Debug, Subcommand)]
enum Setup {
    /// Create a node's secret key, and its entry for the directory
    Init {
        /// Folder for the node's files. A key that is already there is kept
        folder: PathBuf,
        /// Address at which other nodes and clients reach this one, over TCP
        #[arg(long, value_name = "HOST:PORT")]
        address: String,
        /// Make it a provider, which serves clients and keeps their mailboxes, instead of a mix
        #[arg(long)]
        provider: bool,
    },
    /// Sign a directory of at least three mixes and one provider
    Sign(SignArgs),
}

#[derive(Debug, Args)]
struct SignArgs {
    /// Each node's entry.txt, or its folder
    #[arg(required = true, value_name = "ENTRY")]
    entries: Vec<PathBuf>,
    /// File to write
    #[arg(long, short, value_name = "FILE", default_value = DIRECTORY)]
    out: PathBuf,
    /// The authority's secret key. It is created if it does not exist
    #[arg(long, value_name = "FILE", default_value = "authority.key")]
    key: PathBuf,
    /// Delays and rates: a mean of 50 ms, 1 s or 30 s at each mix
    #[arg(long, default_value = "interactive", value_parser = presets())]
    preset: Traffic,
    /// Interval at which nodes replace their packet keys and mixes change layers
    #[arg(long, value_name = "DURATION", default_value = "1h")]
    epoch: Span,
    /// Time until the directory expires
    #[arg(long, value_name = "DURATION", default_value = "365d")]
    valid_for: Span,
}

fn presets() -> impl TypedValueParser<Value = Traffic> {
    let names = PossibleValuesParser::new(["interactive", "chat", "mail"]);
    names.try_map(|name| Traffic::preset(&name).ok_or("unknown preset"))
}

pub(crate) async fn run(args: &MixArgs, output: Output) -> Result<(), Failure> {
    match (&args.setup, &args.folder) {
        (
            Some(Setup::Init {
                folder,
                address,
                provider,
            }),
            _,
        ) => init(
            folder,
            if *provider { Role::Provider } else { Role::Mix },
            address,
            output,
        ),
        (Some(Setup::Sign(args)), _) => sign(args, output),
        (None, Some(folder)) => serve(folder, args, output).await,
        // The parser requires one of the two.
        (None, None) => Ok(()),
    }
}

fn init(folder: &Path, role: Role, address: &str, output: Output) -> Result<(), Failure> {
    let entry = mix::init(folder, role, address).map_err(failure("create the node"))?;
    let key = entry.key().to_string();
    let file = folder.join("entry.txt");
    output.result(
        &json!({ "role": role.name(), "key": key, "address": entry.address() }),
        &entry,
    )?;
    output.say(format_args!(
        "Give {} to the mixnet's authority, for `peerglass mix sign`.",
        one_line(file.display())
    ));
    Ok(())
}

fn sign(args: &SignArgs, output: Output) -> Result<(), Failure> {
    // Nodes and clients have pinned the old authority, and would refuse the new directory.
    if args.out.is_file() && !args.key.exists() {
        let why = format!(
            "{} exists, but the key {} does not. To renew the directory, name its key with --key; \
             for a new authority, choose another file with --out",
            one_line(args.out.display()),
            one_line(args.key.display())
        );
        return Err(Failure::new(Code::Usage, "sign the directory", why));
    }
    let signed = || {
        let entries = args.entries.iter().map(|path| mix::read_entry(path));
        let entries = entries.collect::<Result<_, _>>()?;
        let authority = Authority::open(&args.key)?;
        authority.sign(
            &args.out,
            entries,
            args.preset,
            args.epoch.0,
            args.valid_for.0,
        )
    };
    let directory = signed().map_err(failure("sign the directory"))?;
    let [mixes, providers] = [Role::Mix, Role::Provider].map(|it| directory.with_role(it).len());
    let path = args.out.display().to_string();
    let authority = directory.authority().to_string();
    output.result(
        &json!({ "path": path, "authority": authority, "mixes": mixes, "providers": providers }),
        format_args!(
            "wrote {} (mixes: {mixes}, providers: {providers})\nauthority: {authority}",
            one_line(&path)
        ),
    )?;
    output.say(format_args!(
        "Give the directory to every node and client, and keep {} secret.",
        one_line(args.key.display())
    ));
    Ok(())
}

async fn serve(folder: &Path, args: &MixArgs, output: Output) -> Result<(), Failure> {
    let mut interruption = pin!(signals::interruption());
    let mut options = Node::options(folder, &args.directory);
    if let Some(key) = args.authority {
        options = options.authority(key);
    }
    if let Some(address) = args.listen {
        options = options.listen(address);
    }
    let mut node = options.start().await.map_err(failure("start the node"))?;
    let role = node.entry().role().name();
    let key = node.entry().key();
    let listen = node.local_address();
    output.result(
        &json!({ "role": role, "key": key.to_string(), "listen": listen.to_string() }),
        format_args!("{role} {key} listens at {listen}; stop it with Ctrl-C"),
    )?;
    let mut before = NodeStatus::default();
    loop {
        let status = tokio::select! {
            () = &mut interruption => return show(&node.status(), output),
            status = node.changed() => status.map_err(failure("keep the node running"))?,
        };
        for (address, why) in &status.unreachable {
            if !before.unreachable.contains_key(address) {
                output.warn(format_args!(
                    "cannot reach {address}, and will retry: {why}"
                ));
            }
        }
        if status.network != before.network {
            show(&status, output)?;
        }
        before = status;
    }
}

fn show(status: &NodeStatus, output: Output) -> Result<(), Failure> {
    let NodeStatus {
        network,
        packets,
        refused,
        ..
    } = status;
    let mixes = network.mixes;
    let clients = network.anonymity_set;
    let problem = network.problem.map(|it| it.to_string());
    output.result(
        &json!({
            "mixes": mixes, "anonymity_set": clients, "problem": problem,
            "packets": packets, "refused": refused,
        }),
        format_args!(
            "{}; mixes up: {mixes}, anonymity set: {clients}, packets: {packets}, \
             refused: {refused}",
            match network.problem {
                None => "ready",
                Some(Problem::Expired) => "the directory has expired",
                Some(_) => "too few mixes",
            }
        ),
    )
}

fn failure(doing: &'static str) -> impl Fn(MixError) -> Failure {
    move |error| match error.kind() {
        ErrorKind::InvalidInput => Failure::new(Code::Usage, doing, error),
        _ => Failure::new(Code::Failed, doing, error),
    }
}
