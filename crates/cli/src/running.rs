//! The nodes of commands: started as the flags say, observed while they run, stopped by Ctrl-C.

pub(crate) mod daemon;
mod receiver;

use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use peerglass_files::internal::{
    Connectivity, FilesExt, Hooks, Observer, OptionsExt, Pending, Server,
};
use peerglass_files::{Files, Options};
use peerglass_node::{Network, Node};
use tokio::sync::Mutex;

use crate::args::NodeArgs;
use crate::failure::{Failure, While};
use crate::monitoring::Monitoring;
use crate::output::Output;
use crate::signals::{Interruption, interrupted, interruption};
use crate::{args, flags, reach, recording, routers, settings};

impl args::Network {
    pub(crate) fn resolve(self) -> Network {
        match self {
            args::Network::Lan => Network::Lan,
            args::Network::Private => Network::Private,
            args::Network::Ipfs => Network::Ipfs,
        }
    }
}

impl NodeArgs {
    /// Returns the network and address options from the flags and the settings file.
    fn options(&self) -> Result<Options, Failure> {
        let routers = &self.routers;
        let options = self.settings.options(&routers.relay, routers.upnp)?;
        let options = options.relaying(!routers.no_relaying);
        let options = options.limits(self.limits.resolve());
        let network = self.network.map(args::Network::resolve);
        let options = network.into_iter().fold(options, Options::network);
        let options = self.listen.iter().fold(options, Options::listen);
        let options = self.port.into_iter().fold(options, Options::port);
        let options = self.announce.iter().fold(options, Options::announce);
        let options = self.bootstrap.iter().fold(options, Options::bootstrap);
        Ok(routers.invited.iter().fold(options, Options::invitation))
    }
}

/// Completes an operation that needs no network, in a command without a runtime.
pub(crate) fn block_on<T>(work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().build();
    runtime.while_doing(|| "start".to_owned())?.block_on(work)
}

/// Returns a handle whose operations each start a node, and wait `seconds` for an answer.
pub(crate) fn client(args: &NodeArgs, seconds: u64, output: Output) -> Result<Files, Failure> {
    client_with(args, false, seconds, output)
}

/// Like `client`, with the flag --anywhere. The setting of that name applies only to commands that
/// serve.
pub(crate) fn client_with(
    args: &NodeArgs,
    anywhere: bool,
    seconds: u64,
    output: Output,
) -> Result<Files, Failure> {
    let timeout = Duration::from_secs(seconds);
    let adapt = |options: Options| {
        options
            .anywhere(anywhere)
            .earlier_shares(!anywhere)
            .timeout(timeout)
    };
    Ok(Nodes::open(args, &adapt, output)?.0)
}

/// Awaits `setup`, then serves until Ctrl-C, `peerglass stop` or the end of `until`. Then closes
/// the handle.
pub(crate) async fn serve(
    server: &Server,
    setup: impl Future<Output = Result<(), Failure>>,
    until: impl Future<Output = Result<(), Failure>>,
    output: Output,
) -> Result<(), Failure> {
    let serving = async {
        setup.await?;
        output.say("serving; press Ctrl-C to stop");
        pending().await
    };
    let result = tokio::select! {
        result = serving => result,
        result = until => result,
        failure = reach::report_join(server.node(), output) => Err(failure),
        () = server.interrupted() => Ok(()),
        () = server.files.stop_requested() => Ok(()),
    };
    result.and(server.files.close().await)
}

/// The node configuration from the command line and the settings.
pub(crate) struct Nodes {
    pub(crate) peers: Connectivity,
    /// The relays, bootstrap peers, ports and UPnP that come from the settings file, as flags.
    settings_flags: Vec<String>,
    args: NodeArgs,
    pub(crate) output: Output,
}

impl Nodes {
    /// Returns a handle that starts nodes as `args` configure them, and the configuration, which
    /// also serves as the handle's hooks. `adapt` adds the command's options.
    pub(crate) fn open(
        args: &NodeArgs,
        adapt: &dyn Fn(Options) -> Options,
        output: Output,
    ) -> Result<(Files, Arc<Self>), Failure> {
        let files = output.files(args.data_dir.as_deref())?;
        // The messages that belong to no operation go to the log, also with --json.
        let options = adapt(args.options()?).on_message(|it| Output { json: false }.message(it));
        let peers = options.connectivity();
        let explicit = flags::of_this_command();
        let mut settings_flags = settings::as_flags(&peers);
        settings_flags.retain(|flag| explicit.iter().all(|explicit| explicit != flag.as_str()));
        let nodes = Arc::new(Self {
            peers,
            settings_flags,
            args: args.clone(),
            output,
        });
        Ok((files.with_nodes(options, nodes.clone()), nodes))
    }
}

impl Hooks for Nodes {
    fn resolving(&self) {
        if !self.settings_flags.is_empty() {
            let flags = self.settings_flags.join(" ");
            self.output.say(format_args!("from the settings: {flags}"));
        }
    }

    fn configure(&self, options: &mut peerglass_node::Options) -> Result<(), Failure> {
        let args = &self.args;
        let record =
            |path| recording::of_node(path, &options.network.to_string(), args.capture.resolve());
        options.recorder = args.record.as_deref().map(record).transpose()?;
        Ok(())
    }

    fn observe(&self, node: Node) -> Pending<'_, Result<Box<dyn Observer>, Failure>> {
        let args = &self.args;
        let output = self.output;
        if !args.announce.is_empty() && args.listen.is_empty() && self.peers.port.is_none() {
            output.warn(
                "--announce without --listen: this node listens on a different port each time, \
                 and no router can forward to that. Name the port that it forwards to, as in \
                 --listen /ip4/0.0.0.0/tcp/4001",
            );
        }
        args.routers.set_budget(&node);
        Box::pin(async move {
            Ok(Box::new(Running {
                monitoring: Monitoring::start(&node, args, output).await?,
                interruption: Mutex::new(Box::pin(interruption())),
                settings_flags: self.settings_flags.clone(),
                node,
                output,
            }) as Box<dyn Observer>)
        })
    }
}

/// A running node with its control port and its export of traces.
struct Running {
    node: Node,
    monitoring: Monitoring,
    /// Created with the node, so that signals are caught before other commands can see it.
    interruption: Mutex<Interruption>,
    /// The connectivity options that come from the settings file, as flags.
    settings_flags: Vec<String>,
    output: Output,
}

impl Observer for Running {
    fn describe(&self) -> (Vec<String>, Option<SocketAddr>) {
        let explicit = flags::of_this_command();
        let explicit = explicit
            .iter()
            .map(|flag| flag.to_string_lossy().into_owned());
        let flags = explicit
            .chain(self.settings_flags.iter().cloned())
            .collect();
        (flags, self.monitoring.control())
    }

    fn interrupted(&self) -> Pending<'_, Failure> {
        Box::pin(async {
            let mut interruption = self.interruption.lock().await;
            // The reports never end.
            tokio::select! {
                () = self.monitoring.report(self.output) => {}
                () = routers::report(&self.node, self.output) => {}
                () = &mut *interruption => {}
            }
            interrupted()
        })
    }

    fn finish(&self, stopped: io::Result<()>) -> Pending<'_, Result<(), Failure>> {
        Box::pin(async {
            self.monitoring.finish(self.output).await;
            let doing = "write all records (make room, or choose another place with --record; \
                         complete records can be read)";
            stopped.while_doing(|| doing.to_owned())
        })
    }
}
