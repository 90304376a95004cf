//! The two clocks, and the exchange of lines with the nodes under each.
//!
//! In real time, all nodes run at once. In virtual time they take *turns*: a node gets one line
//! with the time, and the engine waits until it reports that it is idle.
//!
//! ```text
//!   engine ── {"now":1200, …message…} ──▶ node
//!          ◀── messages, then {"idle":5000} ──
//!          ── {"now":5000,"wake":1} ──▶
//! ```

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use peerglass_core::Time;
use peerglass_core::plain::one_line;
use peerglass_record::What;
use peerglass_trace::Quantiles;

use super::{Engine, Event, Phase, Stop};
use crate::Error;
use crate::message::{Address, Line};
use crate::node::MAX_LINE;
use crate::process::{self, Ready};
use crate::records::named;

/// The minimum delay of a message or a timer in virtual time. Without one, nodes that answer each
/// other forever would stop the clock.
pub(super) const STEP: Duration = Duration::from_micros(100);

/// The maximum time between two checks for an interruption.
const MAX_WAIT: Duration = Duration::from_millis(50);

/// An event that is handled this late shows that the machine stalled.
const STALL: Duration = Duration::from_millis(100);

/// The additional time that a client waits if its timeout fell into a stall.
const EXTENSION: Duration = Duration::from_secs(1);

/// A backlog causes a warning if input has waited this long.
const BACKLOG: Duration = Duration::from_secs(1);

/// The distribution of how late events were handled in real time.
#[derive(Debug, Default)]
pub(crate) struct Lateness(Quantiles);

impl Lateness {
    pub(crate) fn add(&mut self, lateness: Duration) {
        self.0.add(lateness);
    }

    /// Returns the lateness in milliseconds that `percent` of the events did not exceed.
    pub(crate) fn percentile(&self, percent: u64) -> usize {
        let lateness = match percent {
            100 => self.0.max(),
            _ => self.0.quantile(10 * percent),
        };
        lateness.unwrap_or_default().as_millis() as usize
    }

    /// Returns whether delays were large enough to spoil a measurement of latency. The nodes run on
    /// the same machine, and may have been delayed for much longer.
    pub(crate) fn is_high(&self) -> bool {
        self.percentile(99) >= 10 || self.percentile(100) as u128 >= STALL.as_millis()
    }
}

impl Engine<'_> {
    /// Handles the next events, and waits for them if the time is real.
    pub(super) fn step(&mut self) -> Result<(), Stop> {
        self.check_interrupt()?;
        if self.test.virtual_time {
            self.now = self.queue.next_time();
            let next = self.queue.pop(self.now);
            return next.map_or(Ok(()), |(_, event)| self.handle(event));
        }
        while let Some((due, event)) = self.queue.pop(self.now) {
            if self.phase != Phase::Setup {
                self.lateness.add(self.now.since(due));
            }
            match event {
                // The test runner's own stall may have delayed the request or its reply, so the
                // timeout is extended once.
                Event::Timeout {
                    client,
                    msg_id,
                    is_extended: false,
                } if self.now.since(due) >= STALL => {
                    self.after(
                        EXTENSION,
                        Event::Timeout {
                            client,
                            msg_id,
                            is_extended: true,
                        },
                    );
                }
                // A stall of the machine does not count towards a node's setup or input timeouts.
                Event::Tick if self.now.since(due) >= STALL => {
                    self.clients.extend_setups(self.now.since(due));
                    self.nodes
                        .iter_mut()
                        .for_each(|node| node.discount_stall(self.now.since(due)));
                    self.handle(Event::Tick)?;
                }
                event => self.handle(event)?,
            }
        }
        if self.phase == Phase::Done {
            return Ok(());
        }
        for node in &mut self.nodes {
            node.flush()?;
        }
        self.read_clock();
        let timeout = self.queue.next_time().since(self.now).min(MAX_WAIT);
        let running = (0..self.nodes.len()).filter(|node| !self.nodes[*node].is_killed());
        let running = Vec::from_iter(running);
        let ready = self.wait(&running, timeout)?;
        self.read_clock();
        for (node, ready) in running.into_iter().zip(ready) {
            self.read(node, ready)?;
        }
        self.read_clock();
        Ok(())
    }

    pub(super) fn read_clock(&mut self) {
        if !self.test.virtual_time {
            self.now = Time::ZERO + self.origin.elapsed();
        }
    }

    /// Returns the timestamp for a line to a node, in microseconds; `None` in real time.
    pub(super) fn timestamp_us(&self) -> Option<u64> {
        let now = self.now.as_nanos() / 1000;
        self.test.virtual_time.then_some(now)
    }

    /// Gives a line to a node. In virtual time, waits for the end of its turn.
    pub(super) fn write_line(&mut self, node: usize, line: String) -> Result<(), Stop> {
        self.nodes[node].send(line);
        if !self.test.virtual_time {
            return Ok(());
        }
        let mut waited = Duration::ZERO;
        loop {
            let start = Instant::now();
            self.nodes[node].flush()?;
            let ready = self.wait(&[node], MAX_WAIT)?[0];
            if self.read(node, ready)? {
                return Ok(());
            }
            self.check_interrupt()?;
            // A longer iteration means that the machine stalled, which is not charged to the node.
            waited += start.elapsed().min(MAX_WAIT + STALL);
            if waited > self.test.node_timeout {
                self.check_exits()?;
                let problem = format!(
                    "did not end its turn within {:?}: it is busy or blocked, or does not support \
                     virtual time, which needs Python, Node.js or the protocol of turns; on a \
                     slow machine, raise --node-timeout",
                    self.test.node_timeout
                );
                return Err(self.nodes[node].misbehaviour(problem).into());
            }
        }
    }

    /// Handles a `Wake` event: tells the node that its deadline has come, if it has.
    pub(super) fn wake(&mut self, node: usize) -> Result<(), Stop> {
        let state = &mut self.states[node];
        if state.wake.take_if(|at| *at == self.now).is_none() || state.is_paused {
            return Ok(());
        }
        let Some((_, cause)) = state.deadline.take_if(|(at, _)| *at <= self.now) else {
            self.plan_wake(node);
            return Ok(());
        };
        let at = Address::Node(node);
        let timer = What::Timer(named("wake"));
        state.cause = Some(self.records.add(self.now, at, cause, timer));
        let now = self.timestamp_us().unwrap_or_default();
        self.write_line(node, format!(r#"{{"now":{now},"wake":1}}"#))
    }

    /// Queues a `Wake` for the node's deadline, unless an earlier one is queued.
    pub(super) fn plan_wake(&mut self, node: usize) {
        let state = &mut self.states[node];
        if let Some(at) = state.deadline.map(|(at, _)| at.max(self.now + STEP))
            && state.wake.is_none_or(|planned| at < planned)
        {
            state.wake = Some(at);
            self.queue.push(at, Event::Wake(node));
        }
    }

    /// Fails if a node has exited or stopped reading. Returns the longest current stall.
    pub(super) fn check_health(&mut self) -> Result<Duration, Stop> {
        let mut longest = Duration::ZERO;
        // In virtual time, `write_line` detects both failures during the node's turn, which keeps
        // the run deterministic.
        if self.test.virtual_time {
            return Ok(longest);
        }
        self.check_exits()?;
        let timeout = self.test.node_timeout;
        for (index, node) in self.nodes.iter_mut().enumerate() {
            if self.states[index].is_paused || self.clients.is_setting_up(index) {
                continue;
            }
            longest = longest.max(node.stalled_for(self.now));
            if longest >= timeout {
                let problem = format!(
                    "stopped reading its standard input and replying for {timeout:?}; if it is \
                     only busy with a backlog, lower --rate or raise --node-timeout"
                );
                return Err(node.misbehaviour(problem).into());
            }
        }
        Ok(longest)
    }

    /// Returns a warning about the node with the longest backlog, if that was significant.
    pub(super) fn backlog_warning(&self) -> Option<String> {
        let node = self.nodes.iter().max_by_key(|node| node.longest_backlog)?;
        let name = &node.name;
        let seconds = node.longest_backlog.as_secs();
        (node.longest_backlog >= BACKLOG).then(|| {
            format!(
                "{name} had a backlog: its input waited for {seconds} s while it answered earlier \
                 messages; lower --rate, or make the node faster"
            )
        })
    }

    pub(super) fn check_exits(&mut self) -> Result<(), Stop> {
        let exited = self.nodes.iter_mut().position(|it| it.status().is_some());
        let Some(node) = exited else {
            return Ok(());
        };
        // Its last output may explain the exit.
        let (stdout, stderr) = (true, true);
        self.read(node, Ready { stdout, stderr })?;
        Err(self.nodes[node].ended().into())
    }

    fn check_interrupt(&self) -> Result<(), Error> {
        if self.test.interrupt.load(Ordering::Relaxed) {
            return Err(Error::Interrupted);
        }
        Ok(())
    }

    fn wait(&self, running: &[usize], timeout: Duration) -> Result<Vec<Ready>, Error> {
        let processes = running.iter().flat_map(|node| &self.nodes[*node].process);
        process::wait(&Vec::from_iter(processes), timeout).map_err(Error::Pipe)
    }

    /// Reads from a node and handles its complete lines. Returns whether they ended a turn.
    fn read(&mut self, node: usize, ready: Ready) -> Result<bool, Stop> {
        if ready.stderr {
            let text = self.nodes[node].read_log(&mut self.buffer);
            if self.test.log_stderr {
                for line in String::from_utf8_lossy(text).lines() {
                    (self.log)(&format!("{}: {}", self.test.nodes[node], one_line(line)));
                }
            }
        }
        if !ready.stdout {
            return Ok(false);
        }
        if !self.nodes[node].read_output(&mut self.buffer)? {
            return Err(self.nodes[node].ended().into());
        }
        let mut line = Vec::new();
        let mut is_idle = false;
        while self.nodes[node].next_line(&mut line) {
            let handled = match Line::parse(&line) {
                Ok(_) if is_idle => Err("follows the end of its turn".to_owned()),
                Ok(Line::Message { src, dest, body }) => self.send_from(node, &src, &dest, body),
                Ok(Line::Idle(deadline)) => {
                    is_idle = true;
                    self.end_turn(node, deadline)
                }
                Err(problem) => Err(problem),
            };
            if !is_idle || handled.is_err() {
                self.nodes[node].set_last_line(&line);
            }
            if let Err(problem) = handled {
                let problem = format!("wrote a line that {problem}");
                return Err(self.nodes[node].line_misbehaviour(problem).into());
            }
        }
        if self.nodes[node].unhandled().len() > MAX_LINE {
            let problem = format!("floods its output with over {} MiB", MAX_LINE >> 20);
            return Err(self.nodes[node].misbehaviour(problem).into());
        }
        self.check_flood(node)?;
        Ok(is_idle)
    }

    fn end_turn(&mut self, node: usize, deadline_us: Option<u64>) -> Result<(), String> {
        if !self.test.virtual_time {
            return Err("ends a turn, which needs --virtual-time".to_owned());
        }
        let deadline = deadline_us.map(|us| Time::from_nanos(us.saturating_mul(1000)));
        let state = &mut self.states[node];
        if deadline != state.deadline.map(|(at, _)| at) {
            state.deadline = deadline.map(|at| (at, state.cause));
        }
        self.plan_wake(node);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(delays: &[(u64, usize)]) -> Lateness {
        let mut lateness = Lateness::default();
        for (ms, count) in delays {
            (0..*count).for_each(|_| lateness.add(Duration::from_millis(*ms)));
        }
        lateness
    }

    #[test]
    fn frequent_small_delays_or_one_long_delay_are_too_late() {
        assert!(!of(&[]).is_high() && !of(&[(0, 990), (99, 10)]).is_high());
        assert!(of(&[(0, 989), (10, 11)]).is_high());
        assert!(of(&[(0, 9999), (100, 1)]).is_high());
    }
}
