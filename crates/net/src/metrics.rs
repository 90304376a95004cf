//! Prometheus metrics, in the OpenMetrics 1.0 text format.

use std::fmt::{self, Write};

use peerglass_mail::endpoint::{self, Sample};
use peerglass_mail::{Contact, Event, State};
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::encoding::text::{encode_eof, encode_registry};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::{Registry, Unit};

const PREFIX: &str = "peerglass_net";

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct TransportLabel {
    /// The name of the field is the released name of the label.
    carrier: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct CauseLabels {
    carrier: String,
    cause: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct StateLabel {
    state: &'static str,
}

/// The counters and gauges of one peer.
#[derive(Debug)]
pub(crate) struct Metrics {
    registry: Registry,
    transports: Vec<TransportLabel>,
    sent: Family<TransportLabel, Counter>,
    sent_bytes: Family<TransportLabel, Counter>,
    received: Family<TransportLabel, Counter>,
    unsent: Family<TransportLabel, Counter>,
    dials_failed: Family<CauseLabels, Counter>,
    is_up: Family<TransportLabel, Gauge>,
    messages: Family<StateLabel, Counter>,
    messages_received: Counter,
    waiting: Gauge,
    online: Gauge,
}

impl Metrics {
    /// Creates the metrics for transports with these names.
    pub(crate) fn new(transports: impl Iterator<Item = String>) -> Self {
        let transports = transports.map(|carrier| TransportLabel { carrier });
        let mut metrics = Self {
            registry: Registry::with_prefix(PREFIX),
            transports: transports.collect(),
            sent: Family::default(),
            sent_bytes: Family::default(),
            received: Family::default(),
            unsent: Family::default(),
            dials_failed: Family::default(),
            is_up: Family::default(),
            messages: Family::default(),
            messages_received: Counter::default(),
            waiting: Gauge::default(),
            online: Gauge::default(),
        };
        for transport in &metrics.transports {
            metrics.is_up.get_or_create(transport).set(1);
        }
        metrics.register();
        metrics
    }

    fn register(&mut self) {
        let all = &mut self.registry;
        all.register("frames_sent", "Frames sent", self.sent.clone());
        let bytes = self.sent_bytes.clone();
        all.register_with_unit("frames_sent", "Bytes of frames sent", Unit::Bytes, bytes);
        all.register("frames_received", "Frames received", self.received.clone());
        let help = "Frames that a transport rejected";
        all.register("frames_unsent", help, self.unsent.clone());
        let help = "Failed connection attempts, by cause";
        all.register("dials_failed", help, self.dials_failed.clone());
        all.register(
            "carrier_up",
            "Whether a transport is available",
            self.is_up.clone(),
        );
        let help = "Outgoing messages, by delivery state";
        all.register("messages", help, self.messages.clone());
        all.register(
            "messages_received",
            "Messages received",
            self.messages_received.clone(),
        );
        let help = "Messages awaiting acknowledgement";
        all.register("messages_waiting", help, self.waiting.clone());
        all.register(
            "contacts_near",
            "Contacts that are online",
            self.online.clone(),
        );
    }

    pub(crate) fn sent(&self, transport: u8, bytes: usize) {
        if let Some(transport) = self.transports.get(usize::from(transport)) {
            self.sent.get_or_create(transport).inc();
            self.sent_bytes
                .get_or_create(transport)
                .inc_by(bytes as u64);
        }
    }

    pub(crate) fn unsent(&self, transport: u8) {
        if let Some(transport) = self.transports.get(usize::from(transport)) {
            self.unsent.get_or_create(transport).inc();
        }
    }

    pub(crate) fn dial_failed(&self, transport: u8, cause: &'static str) {
        if let Some(TransportLabel { carrier }) =
            self.transports.get(usize::from(transport)).cloned()
        {
            let labels = CauseLabels { carrier, cause };
            self.dials_failed.get_or_create(&labels).inc();
        }
    }

    pub(crate) fn received(&self, transport: u8) {
        if let Some(transport) = self.transports.get(usize::from(transport)) {
            self.received.get_or_create(transport).inc();
        }
    }

    pub(crate) fn is_up(&self, transport: u8, is_up: bool) {
        if let Some(transport) = self.transports.get(usize::from(transport)) {
            self.is_up.get_or_create(transport).set(is_up.into());
        }
    }

    /// Updates the message counters from an event.
    pub(crate) fn count(&self, event: &endpoint::Event) {
        let endpoint::Event::Mail(event, headers) = event else {
            return;
        };
        match event {
            Event::Queued { state, .. } | Event::Progress { state, .. } => self.progress(*state),
            Event::Letter(_) if headers.rejections == 0 => {
                self.messages_received.inc();
            }
            _ => {}
        }
    }

    /// Counts an outgoing message that has reached `state`.
    fn progress(&self, state: State) {
        let state = state.name();
        self.messages.get_or_create(&StateLabel { state }).inc();
    }

    /// Returns all metrics in the text format.
    pub(crate) fn text(&self, waiting: usize, contacts: &[Contact], samples: &[Sample]) -> String {
        self.waiting.set(waiting as i64);
        let online = contacts.iter().filter(|contact| contact.is_here).count();
        self.online.set(online as i64);
        let mut text = String::new();
        // Writing to a `String` cannot fail.
        let _ = encode_registry(&mut text, &self.registry);
        let _ = encode_samples(&mut text, samples);
        let _ = encode_eof(&mut text);
        text
    }
}

/// Writes the samples of the layers, with those of one name together.
fn encode_samples(text: &mut String, samples: &[Sample]) -> fmt::Result {
    let mut samples: Vec<&Sample> = samples.iter().collect();
    samples.sort_by_key(|sample| sample.name);
    for family in samples.chunk_by(|a, b| a.name == b.name) {
        let Sample { name, help, .. } = family[0];
        let (kind, suffix) = if family[0].is_counter {
            ("counter", "_total")
        } else {
            ("gauge", "")
        };
        writeln!(
            text,
            "# HELP {PREFIX}_{name} {}.",
            help.trim_end_matches('.')
        )?;
        writeln!(text, "# TYPE {PREFIX}_{name} {kind}")?;
        for sample in family {
            write!(text, "{PREFIX}_{name}{suffix}")?;
            let label = |(name, value): &(&str, String)| format!("{name}=\"{}\"", escape(value));
            let labels: Vec<String> = sample.labels.iter().map(label).collect();
            if !labels.is_empty() {
                write!(text, "{{{}}}", labels.join(","))?;
            }
            writeln!(text, " {}", sample.value)?;
        }
    }
    Ok(())
}

/// Escapes the value of a label, which a peer may have chosen. The format has no escape for other
/// control characters than the line feed, so they are spelled out as text.
fn escape(value: &str) -> String {
    let mut escaped = String::new();
    for character in value.chars() {
        match character {
            '"' | '\\' | '\n' => escaped.extend(character.escape_default()),
            _ if character.is_control() => {
                escaped.push('\\');
                escaped.extend(character.escape_unicode());
            }
            _ => escaped.push(character),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_are_grouped_by_name_and_their_labels_stay_text() {
        let calls = |service: &str| Sample::counter("calls", "Calls", 2.0).with("service", service);
        let samples = [
            calls("a"),
            Sample::gauge("routes", "Routes", 0.5),
            calls("\"} 9\n\\\x1b"),
        ];
        let text = Metrics::new(std::iter::empty()).text(0, &[], &samples);
        let end = r#"# HELP peerglass_net_calls Calls.
# TYPE peerglass_net_calls counter
peerglass_net_calls_total{service="a"} 2
peerglass_net_calls_total{service="\"} 9\n\\\\u{1b}"} 2
# HELP peerglass_net_routes Routes.
# TYPE peerglass_net_routes gauge
peerglass_net_routes 0.5
# EOF
"#;
        assert!(text.ends_with(end), "{text}");
    }

    #[test]
    fn counters_are_labelled_by_transport() {
        let metrics = Metrics::new(["lan".to_owned()].into_iter());
        metrics.sent(0, 300);
        metrics.sent(9, 300);
        metrics.progress(State::Delivered);
        let text = metrics.text(3, &[], &[]);
        for line in [
            "peerglass_net_frames_sent_total{carrier=\"lan\"} 1",
            "peerglass_net_frames_sent_bytes_total{carrier=\"lan\"} 300",
            "peerglass_net_messages_total{state=\"delivered\"} 1",
            "peerglass_net_messages_waiting 3",
            "# EOF",
        ] {
            assert!(text.contains(line), "{line} is missing in\n{text}");
        }
    }
}
