//! `peerglass doctor`: the type of the NAT, UDP, IPv6, port mapping, the firewall, the DHT, relays
//! and the clock.

use clap::Args;
use peerglass_core::plain::one_line;
use peerglass_files::{Checkup, NatType};

use crate::args::NodeArgs;
use crate::failure::Failure;
use crate::output::Output;
use crate::running::Nodes;
use crate::settings::anywhere_if;

#[derive(Debug, Args)]
#[command(
    after_help = "Contacts only the peers and the router that the flags and the settings select. \
                  See docs/nat.md.\n\n\
                  Example: peerglass doctor --anywhere"
)]
pub(crate) struct DoctorArgs {
    /// Test the whole path of `share --anywhere`: the public IPFS network, its relays and the router
    #[arg(long, conflicts_with_all = ["network", "invited"])]
    anywhere: bool,
    #[command(flatten)]
    node: NodeArgs,
}

/// Runs the command.
pub(crate) async fn run(args: &DoctorArgs, output: Output) -> Result<(), Failure> {
    let adapt = |options| anywhere_if(args.anywhere, options);
    let (files, _) = Nodes::open(&args.node, &adapt, output)?;
    let checkup = files.doctor().await?;
    output.result(&checkup, format_args!("{}", text(&checkup)))
}

fn text(checkup: &Checkup) -> String {
    let seen = checkup.public_address.map(|at| format!(", seen as {at}"));
    let nat = format!("{}{}", checkup.nat, seen.unwrap_or_default());
    let mut rows = vec![
        ("IPv4", nat.as_str()),
        ("", consequence(checkup.nat)),
        ("UDP", &checkup.udp.detail),
        ("IPv6", &checkup.ipv6.detail),
        ("port mapping", &checkup.port_mapping.detail),
        ("LAN", &checkup.lan.detail),
        ("ports", &checkup.ports.detail),
        ("DHT", &checkup.dht.detail),
        ("public relays", &checkup.public_relays.detail),
        ("clock", &checkup.clock.detail),
    ];
    rows.extend(checkup.relays.iter().map(|it| ("relay", &*it.detail)));
    if checkup.relays.is_empty() && checkup.dht.works.is_none() {
        rows.push(("relay", "none is configured; --anywhere needs none"));
    }
    let line = |(name, text)| format!("{name:14}{}", one_line(text));
    Vec::from_iter(rows.into_iter().map(line)).join("\n")
}

fn consequence(nat: NatType) -> &'static str {
    match nat {
        NatType::Public => "peers connect directly, unless a firewall blocks them",
        NatType::PortPreserving | NatType::StablePort => "hole punching works with most peers",
        NatType::RandomPort => "hole punching fails with peers behind the same type of NAT",
        NatType::ChangedPort => "a second peer can tell whether they are random: add a --relay",
        NatType::UdpBlocked => "only peers with an open TCP port can be reached directly",
        _ => "no peer on the Internet was asked or has answered over IPv4 and QUIC",
    }
}
