//! Validation of `[network]` and `[[nat]]`.

use super::Rules;
use crate::scenario::{LatencySpec, LossSpec, ScenarioError, Table};

const NETWORK: Table<'static> = Table {
    name: "network",
    nth: 0,
};

impl Rules<'_> {
    /// Checks the latency model, and that these are positive where they apply: the reordering
    /// delay, the Gilbert-Elliott recovery probability, and the buffer of a rate-limited link.
    pub(super) fn network(&self) -> Result<(), ScenarioError> {
        self.latency()?;
        let network = &self.scenario.network;
        if let Some(reorder) = network.reorder {
            self.require(!reorder.within.is_zero(), NETWORK, "reorder", || {
                "`within`, the delay of reordered packets, must be above zero".into()
            })?;
        }
        if let LossSpec::GilbertElliott {
            to_bad, to_good, ..
        } = network.loss
        {
            self.require(to_bad.0 == 0.0 || to_good.0 > 0.0, NETWORK, "loss", || {
                "a link that turns bad must be able to turn good again: set `to_good` above zero"
                    .into()
            })?;
        }
        let limited = self.scenario.has_limited_links();
        self.require(!limited || network.buffer.0 > 0, NETWORK, "buffer", || {
            "a link with limited bandwidth needs a buffer above zero".into()
        })
    }

    /// Checks the parameters of the latency model. `across` is the latency of the plane's diagonal,
    /// and `detour` is the path stretch relative to the great-circle distance.
    fn latency(&self) -> Result<(), ScenarioError> {
        let at = |is_valid, message: &str| {
            self.require(is_valid, NETWORK, "latency", || message.to_owned())
        };
        match &self.scenario.network.latency {
            LatencySpec::Constant { .. } | LatencySpec::Matrix { .. } => Ok(()),
            LatencySpec::Uniform { min, max } => at(min <= max, "min must not be above max"),
            LatencySpec::Normal { mean, min, .. } => {
                at(min <= mean, "min must not be above the mean")
            }
            LatencySpec::LogNormal { sigma, median, .. } => at(
                (0.0..=5.0).contains(sigma) && !median.is_zero(),
                "log-normal latency needs a median above zero and a sigma of 0.0 to 5.0",
            ),
            LatencySpec::Plane { across, .. } => at(
                !across.is_zero(),
                "`across`, the latency of the plane's diagonal, must be above zero",
            ),
            LatencySpec::Cities { detour, .. } => at(
                (1.0..=10.0).contains(detour),
                "detour must be 1.0 (the great-circle distance) to 10.0",
            ),
        }
    }

    /// Checks that each NAT has a valid selection of peers and a positive mapping timeout.
    pub(super) fn nats(&self) -> Result<(), ScenarioError> {
        for (i, nat) in self.scenario.nat.iter().enumerate() {
            let table = Table::nth("nat", i);
            self.scope(table, "who", &nat.who)?;
            self.require(!nat.timeout.is_zero(), table, "timeout", || {
                "the `timeout` of a NAT mapping must be above zero".into()
            })?;
        }
        Ok(())
    }
}
