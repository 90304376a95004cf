//! The LAN transport: UDP on the local networks, with discovery by broadcast.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll};

use peerglass_mail::{Tier, TransportInfo};
use tokio::time::Interval;

use crate::transport::{Address, Signal, Transport};
use crate::udp::{Interface, Sockets, interface_checks, interfaces};

/// The UDP port that all peers on this transport share.
const PORT: u16 = 50_998;

/// The transport to all peers on the local networks.
#[derive(Debug)]
pub struct Lan {
    sockets: Sockets,
    interfaces: Vec<Interface>,
    network_checks: Interval,
    signals: VecDeque<Signal>,
}

impl Lan {
    /// Opens sockets on all networks of this machine.
    ///
    /// # Errors
    ///
    /// Fails if the operating system refuses to open a socket.
    pub fn open() -> io::Result<Self> {
        let (sockets, bind_error) = Sockets::open(PORT)?;
        let mut signals = VecDeque::new();
        if let Some(why) = bind_error {
            let why = format!(
                "cannot share UDP port {PORT} ({why}): other peers discover this one only after it \
                 has discovered them"
            );
            signals.push_back(Signal::Down(why));
        }
        Ok(Self {
            sockets,
            interfaces: Vec::new(),
            network_checks: interface_checks(),
            signals,
        })
    }

    fn check_networks(&mut self) {
        match interfaces() {
            Ok(found) if found == self.interfaces => {}
            Ok(found) => {
                let mut places: Vec<String> = found.iter().map(broadcast_address).collect();
                places.dedup();
                let places = places.into_iter().map(Address::from).collect();
                self.interfaces = found;
                self.signals.push_back(Signal::Places(places));
            }
            Err(why) => {
                let why = format!("cannot list the network interfaces: {why}");
                self.signals.push_back(Signal::Down(why));
            }
        }
    }
}

/// Returns the broadcast address of an interface, with the shared port.
fn broadcast_address(interface: &Interface) -> String {
    SocketAddr::from((interface.broadcast, PORT)).to_string()
}

impl Transport for Lan {
    fn about(&self) -> TransportInfo {
        TransportInfo::new("lan", Tier::Direct)
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Signal> {
        // Only a pending poll registers the waker for the next tick.
        while self.network_checks.poll_tick(cx).is_ready() {
            self.check_networks();
        }
        if let Some(signal) = self.signals.pop_front() {
            return Poll::Ready(signal);
        }
        loop {
            match self.sockets.poll_receive(cx) {
                Poll::Ready(Ok((from, frame))) => {
                    let from = from.to_string().into();
                    return Poll::Ready(Signal::Frame { from, frame });
                }
                // An earlier datagram went to a closed port. The next receive may succeed.
                Poll::Ready(Err(_)) => {}
                Poll::Pending => return Poll::Pending,
            }
        }
    }

    fn send(&mut self, to: &Address, frame: Vec<u8>) -> Result<(), String> {
        let to: SocketAddr = to
            .parse()
            .map_err(|_| format!("{to} is not a LAN address"))?;
        let sent = self.sockets.send(to, &frame);
        match sent {
            // A datagram dropped at a full send buffer is ordinary packet loss.
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(()),
            sent => sent.map_err(|error| error.to_string()),
        }
    }
}
