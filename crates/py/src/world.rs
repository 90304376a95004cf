//! The simulated world of `peerglass.net`: `python/peerglass/world.py` runs asyncio on its clock.
//!
//! In `peerglass_net`'s names, the fault `Doubles` duplicates frames. `Strangers` is the policy for
//! messages from peers that are not contacts.

mod calls;

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures::future::BoxFuture;
use peerglass_net::{Config, Strangers, Tier, TransportFault, TransportInfo, World};
use peerglass_trace::Off;
use pyo3::prelude::*;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use self::calls::Calls;
use crate::call::{Executor, WorldCalls};
use crate::error::{PeerglassError, raise};
use crate::net::{NetPeer, seconds};
use crate::replay::{Replay, selection};
use crate::thread_bound::ThreadBound;

/// A simulated world and its pending calls. The Python package validates names.
#[pyclass(module = "peerglass._native")]
pub(crate) struct NetWorld {
    world: ThreadBound<World>,
    executor: Arc<WorldCalls>,
    /// The calls that `executor` has queued. `advance` moves them to `calls`.
    queued: UnboundedReceiver<BoxFuture<'static, ()>>,
    calls: ThreadBound<Calls>,
}

#[pymethods]
impl NetWorld {
    /// Creates a world. Each transport has a name and a round-trip time in seconds.
    #[new]
    fn new(seed: u64, transports: Vec<(String, f64)>, record: bool) -> PyResult<Self> {
        let about = |(name, round_trip): (String, f64)| {
            let typical = seconds(round_trip, "set the transport's round-trip time")?;
            Ok(TransportInfo {
                typical,
                ..TransportInfo::new(&name, Tier::Direct)
            })
        };
        let transports = transports.into_iter().map(about).collect::<PyResult<_>>()?;
        let world = if record {
            World::with_carriers(seed, transports)
        } else {
            World::with(seed, transports, Config::default(), Box::new(Off))
        };
        let (queue, queued) = unbounded_channel();
        let is_running = false.into();
        Ok(Self {
            world: ThreadBound::new(world),
            executor: Arc::new(WorldCalls { queue, is_running }),
            queued,
            calls: ThreadBound::new(Calls::default()),
        })
    }

    fn now(&self) -> f64 {
        self.world.now().as_secs_f64()
    }

    fn open(&mut self, name: &str, transports: Option<Vec<String>>) -> NetPeer {
        let net = match &transports {
            Some(transports) => self.world.open_on(name, &borrowed(transports)),
            None => self.world.open(name),
        };
        NetPeer::new(net, Executor::World(Arc::clone(&self.executor)))
    }

    fn set_group(&mut self, name: &str, group: &str) {
        self.world.set_group(name, group);
    }

    fn set_strangers(&mut self, name: &str, policy: &str) -> PyResult<()> {
        let strangers = match policy {
            "ask" => Strangers::Ask,
            "welcome" => Strangers::Welcome,
            "ignore" => Strangers::Ignore,
            _ => {
                let why = format!("strangers is {policy:?}, and has to be ask, welcome or ignore");
                return Err(PeerglassError::new_err(why));
            }
        };
        self.world.set_strangers(name, strangers);
        Ok(())
    }

    fn set_rate(&mut self, transport: &str, bytes_per_second: u64) {
        self.world.set_rate(transport, bytes_per_second);
    }

    fn set_discovery(&mut self, transport: &str, has_discovery: bool) {
        self.world.set_discovery(transport, has_discovery);
    }

    fn listen(&mut self, name: &str, transport: &str, address: &str) {
        self.world.listen(name, transport, address);
    }

    fn address(&self, name: &str, transport: &str) -> String {
        self.world.address(name, transport)
    }

    fn introduce(&mut self, one: &str, other: &str) -> String {
        self.world.introduce(one, other).key.to_string()
    }

    fn cut(&mut self, one: &str, other: &str) {
        self.world.cut(one, other);
    }

    fn heal(&mut self, one: &str, other: &str) {
        self.world.heal(one, other);
    }

    /// Passes the fields of each frame to `is_dropped`, which must not raise.
    fn drop_if(&mut self, is_dropped: Py<PyAny>) {
        self.world.drop_if(move |packet| {
            let time = packet.time.as_secs_f64();
            let kind = packet.kind;
            let bytes = &packet.bytes[..];
            let fields = (time, &packet.from, &packet.to, &packet.carrier, kind, bytes);
            Python::attach(|py| is_dropped.call1(py, fields)?.is_truthy(py)).unwrap_or(false)
        });
    }

    fn crash(&mut self, name: &str) {
        self.world.crash(name);
    }

    fn trouble(
        &mut self,
        transport: &str,
        loss: f64,
        doubles: f64,
        delay: f64,
        lasting: f64,
    ) -> PyResult<()> {
        let lasting = seconds(lasting, "set the fault's duration")?;
        let delay = TransportFault::Delay(seconds(delay, "set the delay")?);
        for fault in [
            TransportFault::Loss(loss),
            TransportFault::Doubles(doubles),
            delay,
        ] {
            self.world.trouble(transport, fault, lasting);
        }
        Ok(())
    }

    fn partition(&mut self, side: Vec<String>, lasting: f64) -> PyResult<()> {
        let lasting = seconds(lasting, "set the fault's duration")?;
        self.world.partition(&borrowed(&side), lasting);
        Ok(())
    }

    /// Advances until a call completes, for at most `most` seconds.
    fn advance(&mut self, most: f64) -> PyResult<()> {
        let most = seconds(most, "advance the simulation")?;
        while let Ok(call) = self.queued.try_recv() {
            self.calls.push(call);
        }
        if self.calls.is_empty() {
            self.world.run_for(most);
        } else {
            self.world
                .run_within(most, poll_fn(|cx| self.calls.poll(cx)));
        }
        Ok(())
    }

    fn set_running(&self, is_running: bool) {
        self.executor
            .is_running
            .store(is_running, Ordering::Relaxed);
    }

    fn replay(
        &self,
        start: Option<f64>,
        end: Option<f64>,
        filter: Option<&str>,
    ) -> PyResult<Replay> {
        let replay = self.world.replay_part(selection(start, end, filter, None)?);
        replay
            .map(Replay)
            .map_err(|why| raise("build the replay", &why))
    }

    fn check(&self) -> PyResult<()> {
        self.world.check().map_err(PeerglassError::new_err)
    }
}

fn borrowed(names: &[String]) -> Vec<&str> {
    names.iter().map(String::as_str).collect()
}
