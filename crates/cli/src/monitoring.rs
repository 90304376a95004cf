//! Monitoring of a running node: its control port, and the export of traces to a collector.

use std::net::SocketAddr;

use peerglass_core::plain::one_line;
use peerglass_files::internal::ErrorExt;
use peerglass_node::http::Server;
use peerglass_node::{Control, Node, Otlp};
use serde::Serialize;

use crate::args::NodeArgs;
use crate::failure::{Code, Failure, While};
use crate::hint::Hint;
use crate::output::{Output, count};

/// The requested monitoring services, which run until this is dropped.
pub(crate) struct Monitoring {
    control: Option<Control>,
    otlp: Option<Otlp>,
}

#[derive(Serialize)]
struct Shown {
    control: String,
}

impl Monitoring {
    /// Starts the services that the flags request.
    pub(crate) async fn start(
        node: &Node,
        args: &NodeArgs,
        output: Output,
    ) -> Result<Self, Failure> {
        let mut control = None;
        if let Some(address) = args.control {
            let started = Control::start(node.clone(), address)
                .await
                .blaming_input(|| "open the control port".to_owned())?;
            let shown = Shown {
                control: started.address().to_string(),
            };
            if output.json {
                output.result(&shown, "")?;
            }
            output.say(format_args!(
                "control port at http://{}/; look at it with: {}",
                shown.control,
                Hint::new("inspect").flag("--live", &shown.control)
            ));
            if !started.is_local() {
                output.warn(
                    "the control port can be reached from other machines, and any client that \
                     connects sees everything that this node does",
                );
            }
            control = Some(started);
        }
        let mut otlp = None;
        if let Some(collector) = &args.otlp {
            let doing = || "send traces to a collector".to_owned();
            let collector = Server::at(collector).blaming_input(doing)?;
            let started = Otlp::start(node, collector).await.while_doing(doing)?;
            otlp = Some(started.ok_or_else(|| {
                Failure::new(
                    Code::Failed,
                    doing(),
                    "this node has reached its maximum number of observers",
                )
            })?);
        }
        Ok(Self { control, otlp })
    }

    /// Returns the address of the control port.
    pub(crate) fn control(&self) -> Option<SocketAddr> {
        self.control.as_ref().map(Control::address)
    }

    /// Reports failures and recoveries of the trace export. Never returns.
    pub(crate) async fn report(&self, output: Output) {
        let Some(otlp) = &self.otlp else {
            return std::future::pending().await;
        };
        let mut status = otlp.status();
        let mut was_failing = false;
        while status.changed().await.is_ok() {
            let problem = status.borrow_and_update().trouble.clone();
            let is_failing = problem.is_some();
            match problem {
                Some(why) if !was_failing => output.warn(format_args!(
                    "traces cannot be sent, and are queued: {}",
                    one_line(why)
                )),
                None if was_failing => output.say("traces are sent again"),
                _ => {}
            }
            was_failing = is_failing;
        }
        std::future::pending().await
    }

    /// Waits for the last traces to be sent after the node has stopped, and reports any losses.
    pub(crate) async fn finish(&self, output: Output) {
        let Some(otlp) = &self.otlp else { return };
        let status = otlp.finish().await;
        if status.lost > 0 {
            output.warn(format_args!(
                "traces were lost (batches: {}): the collector was unreachable, or refused them",
                status.lost
            ));
        }
        if status.records_lost > 0 {
            output.warn(format_args!(
                "{} came too fast to be traced",
                count(status.records_lost, "record")
            ));
        }
    }
}
