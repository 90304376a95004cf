//! The simulated world of `peerglass.net`: `python/peerglass/world.py` runs asyncio on its clock.

use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use peerglass_net::{About, Config, Tier, Trouble, World};
use peerglass_trace::Off;
use pyo3::prelude::*;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use crate::call::Executor;
use crate::error::PeerglassError;
use crate::net::{NetPeer, seconds};

/// A world, and the calls that wait for it. The package sees to it that names exist.
#[pyclass(unsendable, module = "peerglass._native")]
pub(crate) struct NetWorld {
    world: World,
    executor: Executor,
    called: UnboundedReceiver<BoxFuture<'static, ()>>,
    calls: FuturesUnordered<BoxFuture<'static, ()>>,
}

#[pymethods]
impl NetWorld {
    /// Each carrier has a name, and the seconds that an answer takes by it.
    #[new]
    fn new(seed: u64, carriers: Vec<(String, f64)>) -> PyResult<Self> {
        let about = |(name, answer): (String, f64)| {
            let typical = seconds(answer, "set the transport's round-trip time")?;
            Ok(About {
                typical,
                ..About::new(&name, Tier::Direct)
            })
        };
        let carriers = carriers.into_iter().map(about).collect::<PyResult<_>>()?;
        let (calls, called) = unbounded_channel();
        Ok(Self {
            world: World::with(seed, carriers, Config::default(), Box::new(Off)),
            executor: Executor::World(calls),
            called,
            calls: FuturesUnordered::new(),
        })
    }

    fn now(&self) -> f64 {
        self.world.now().as_secs_f64()
    }

    fn open(&mut self, name: &str) -> NetPeer {
        NetPeer(self.world.open(name), self.executor.clone())
    }

    fn crash(&mut self, name: &str) {
        self.world.crash(name);
    }

    fn trouble(
        &mut self,
        carrier: &str,
        loss: f64,
        doubles: f64,
        delay: f64,
        lasting: f64,
    ) -> PyResult<()> {
        let lasting = seconds(lasting, "set the fault's duration")?;
        let delay = Trouble::Delay(seconds(delay, "set the delay")?);
        for trouble in [Trouble::Loss(loss), Trouble::Doubles(doubles), delay] {
            self.world.trouble(carrier, trouble, lasting);
        }
        Ok(())
    }

    fn partition(&mut self, side: Vec<String>, lasting: f64) -> PyResult<()> {
        let side: Vec<&str> = side.iter().map(String::as_str).collect();
        self.world
            .partition(&side, seconds(lasting, "set the fault's duration")?);
        Ok(())
    }

    /// Goes on until a call has its result, for so many seconds at most.
    fn advance(&mut self, most: f64) -> PyResult<()> {
        let most = seconds(most, "advance the simulation")?;
        while let Ok(call) = self.called.try_recv() {
            self.calls.push(call);
        }
        if self.calls.is_empty() {
            self.world.run_for(most);
        } else {
            self.world.run_within(most, self.calls.next());
        }
        Ok(())
    }

    fn check(&self) -> PyResult<()> {
        self.world.check().map_err(PeerglassError::new_err)
    }
}
