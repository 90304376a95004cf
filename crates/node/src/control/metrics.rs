//! Prometheus metrics in the OpenMetrics 1.0 text format, collected on request.

use std::fmt;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::text::encode;
use prometheus_client::encoding::{DescriptorEncoder, EncodeLabelSet, EncodeMetric};
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::metrics::{MetricType, TypedMetric};
use prometheus_client::registry::{Registry, Unit};

use crate::node::Status;
use crate::way::is_quic;

/// The content type of the response.
pub(super) const CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Renders the metrics of a node.
pub(super) fn render(status: &Status) -> String {
    let mut registry = Registry::with_prefix("peerglass");
    registry.register_collector(Box::new(Snapshot(status.clone())));
    let mut text = String::new();
    // Writing to a `String` cannot fail.
    let _ = encode(&mut text, &registry);
    text
}

#[derive(Debug)]
struct Snapshot(Status);

impl Collector for Snapshot {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let status = &self.0;
        let mut out = MetricWriter(&mut encoder);
        out.messages(status)?;
        let drops = status
            .totals
            .drop_causes()
            .map(|(cause, count)| ([("cause", cause.name())], count));
        out.counters(
            "drops",
            "Messages that did not arrive as far as this node knows, by cause",
            None,
            drops,
        )?;
        let events = status
            .totals
            .events()
            .into_iter()
            .map(|(event, count)| ([("event", event)], count));
        out.counters(
            "events",
            "Events delivered to the application, by type",
            None,
            events,
        )?;
        let recording = &status.recording;
        out.counter(
            "records",
            "Records produced for a recorder or for live clients",
            recording.records,
        )?;
        out.counter(
            "records_lost",
            "Records dropped for slow live clients",
            recording.lost_to_watchers,
        )?;
        out.gauge(
            "recording_failed",
            "Whether recording has ended with an error",
            i64::from(recording.error.is_some()),
        )?;
        out.gauge(
            "watchers",
            "Live clients that stream the node's records",
            recording.watchers as i64,
        )?;
        out.connections(status)?;
        out.gauge(
            "connected_peers",
            "Peers with at least one connection",
            status.peers.len() as i64,
        )?;
        out.gauge(
            "contacts",
            "Peers in the Kademlia routing table",
            status.contacts as i64,
        )?;
        out.gauge(
            "known_peers",
            "Peers in the address book",
            status.known_peers as i64,
        )?;
        out.gauge(
            "serves_kademlia",
            "Whether the node answers Kademlia's requests",
            i64::from(status.mode == peerglass_kad::Mode::Server),
        )?;
        let running = ConstGauge::new(status.running_for.as_secs_f64());
        let metric = out.0.encode_descriptor(
            "running",
            "How long the node has been running",
            Some(&Unit::Seconds),
            MetricType::Gauge,
        )?;
        running.encode(metric)?;
        let labels = [
            ("version", env!("CARGO_PKG_VERSION").to_owned()),
            ("peer", status.id.to_string()),
            ("network", status.network.to_string()),
        ];
        out.0
            .encode_descriptor("node", "The node's identity", None, MetricType::Info)?
            .encode_info(&labels)
    }
}

struct MetricWriter<'a, 'e>(&'a mut DescriptorEncoder<'e>);

impl MetricWriter<'_, '_> {
    fn messages(&mut self, status: &Status) -> Result<(), fmt::Error> {
        let all = status.totals.messages();
        let by_type = |count: fn(&peerglass_trace::MessageTotal) -> u64| {
            all.iter()
                .map(move |(name, total)| ([("type", *name)], count(total)))
        };
        self.counters(
            "messages_sent",
            "Messages sent, by type",
            None,
            by_type(|total| total.sent),
        )?;
        self.counters(
            "messages_received",
            "Messages received, by type",
            None,
            by_type(|total| total.delivered),
        )?;
        self.counters(
            "messages_dropped",
            "Messages that could not be sent, by type",
            None,
            by_type(|total| total.dropped),
        )?;
        let bytes = Some(&Unit::Bytes);
        self.counters(
            "messages_sent",
            "Bytes of messages sent, with their frames and blocks, by type",
            bytes,
            by_type(|total| total.bytes_sent),
        )?;
        self.counters(
            "messages_received",
            "Bytes of messages received, with their frames and blocks, by type",
            bytes,
            by_type(|total| total.bytes_delivered),
        )
    }

    fn connections(&mut self, status: &Status) -> Result<(), fmt::Error> {
        let all = || status.peers.iter().flat_map(|(_, connections)| connections);
        let of = |transport: &str, dialled: bool| {
            all()
                .filter(|connection| {
                    connection.dialled == dialled
                        && is_quic(&connection.address) == (transport == "quic")
                })
                .count() as i64
        };
        let mut family = self.0.encode_descriptor(
            "connections",
            "Connections, by transport and direction",
            None,
            MetricType::Gauge,
        )?;
        for (transport, dialled) in [
            ("quic", true),
            ("quic", false),
            ("tcp", true),
            ("tcp", false),
        ] {
            let labels = [
                ("transport", transport),
                ("direction", if dialled { "outbound" } else { "inbound" }),
            ];
            ConstGauge::new(of(transport, dialled)).encode(family.encode_family(&labels)?)?;
        }
        Ok(())
    }

    fn counters<L: EncodeLabelSet>(
        &mut self,
        name: &str,
        help: &str,
        unit: Option<&Unit>,
        counts: impl Iterator<Item = (L, u64)>,
    ) -> Result<(), fmt::Error> {
        let mut family = self
            .0
            .encode_descriptor(name, help, unit, MetricType::Counter)?;
        for (labels, count) in counts {
            ConstCounter::new(count).encode(family.encode_family(&labels)?)?;
        }
        Ok(())
    }

    fn counter(&mut self, name: &str, help: &str, count: u64) -> Result<(), fmt::Error> {
        ConstCounter::new(count).encode(self.0.encode_descriptor(
            name,
            help,
            None,
            ConstCounter::<u64>::TYPE,
        )?)
    }

    fn gauge(&mut self, name: &str, help: &str, value: i64) -> Result<(), fmt::Error> {
        ConstGauge::new(value).encode(self.0.encode_descriptor(
            name,
            help,
            None,
            ConstGauge::<i64>::TYPE,
        )?)
    }
}
