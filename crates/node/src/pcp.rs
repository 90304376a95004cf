//! Port mapping with PCP (RFC 6887) and its predecessor NAT-PMP (RFC 6886), for IPv4.
//!
//! Both are single datagrams to port 5351 of the default gateway, and start with their version and
//! an opcode. A response has the opcode's top bit set, and its result in the fourth byte.
//!
//! | purpose | PCP (version 2) | NAT-PMP (version 0) |
//! |---|---|---|
//! | find the server | `ANNOUNCE` | ask for the external address |
//! | map, renew | `MAP` | map, and ask for the external address |
//! | remove | the same with a lifetime of 0 | the same with a lifetime of 0 |

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use thiserror::Error;
use tokio::net::UdpSocket;
use tokio::time::timeout;

use crate::interfaces::gateway_of;

const PORT: u16 = 5351;
const PCP: u8 = 2;
const NAT_PMP: u8 = 0;
const RESPONSE: u8 = 0x80;
/// NAT-PMP's request for the external address.
const EXTERNAL_ADDRESS: [u8; 2] = [NAT_PMP, 0];
/// The time to wait after each transmission of a request (RFC 6886, section 3.1).
const WAITS_MS: [u64; 3] = [250, 500, 1000];
/// The maximum size of a message (RFC 6887, section 7).
const MAX_MESSAGE: usize = 1100;

/// Proves to a PCP server that a request is from the owner of a mapping.
pub(crate) type Nonce = [u8; 12];

/// The reason why a router has not mapped a port.
#[derive(Debug, Error)]
pub(crate) enum PcpError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("{}, result {code}", meaning(*.version, *.code))]
    Refused { version: u8, code: u8 },
    #[error("the router's response is malformed")]
    Malformed,
}

fn meaning(version: u8, code: u8) -> &'static str {
    match (version, code) {
        (_, 2) => "not authorised",
        (NAT_PMP, 3) | (PCP, 7) => "it has no usable external address",
        (NAT_PMP, 4) | (PCP, 8 | 10) => "it has no room for another mapping",
        (PCP, 12) => "there is another NAT between it and this machine",
        _ => "the request is not supported",
    }
}

/// A router that speaks one of the two protocols.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Server {
    pub(crate) address: SocketAddr,
    local_ip: Ipv4Addr,
    version: u8,
    nonce: Nonce,
}

/// The mapping to ask for.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Request {
    pub(crate) is_udp: bool,
    pub(crate) internal_port: u16,
    /// The suggested external port. The router may assign another.
    pub(crate) external_port: u16,
    /// Zero removes the mapping.
    pub(crate) seconds: u32,
}

/// The mapping that a router has made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Granted {
    pub(crate) external: SocketAddr,
    pub(crate) seconds: u32,
}

impl Server {
    /// Returns the gateway of `local_ip`, one of this machine's addresses, if it answers.
    pub(crate) async fn find(local_ip: Ipv4Addr, nonce: Nonce) -> Option<Self> {
        Self::at((gateway_of(local_ip)?, PORT).into(), local_ip, nonce).await
    }

    async fn at(address: SocketAddr, local_ip: Ipv4Addr, nonce: Nonce) -> Option<Self> {
        let mut server = Self {
            address,
            local_ip,
            version: PCP,
            nonce,
        };
        // A server of NAT-PMP should refuse the version, but may also ignore the request.
        if server.exchange(&server.header(0, 0)).await.is_ok() {
            return Some(server);
        }
        server.version = NAT_PMP;
        let answer = server.exchange(&EXTERNAL_ADDRESS).await;
        matches!(answer, Ok(_) | Err(PcpError::Refused { .. })).then_some(server)
    }

    pub(crate) fn protocol(&self) -> &'static str {
        match self.version {
            PCP => "PCP",
            _ => "NAT-PMP",
        }
    }

    /// Creates, renews or removes a mapping.
    pub(crate) async fn map(&self, request: Request) -> Result<Granted, PcpError> {
        let granted = match self.version {
            PCP => self.map_with_pcp(request).await?,
            _ => self.map_with_nat_pmp(request).await?,
        };
        let is_mapped = granted.seconds > 0 && granted.external.port() > 0;
        let is_valid = is_mapped || request.seconds == 0;
        is_valid.then_some(granted).ok_or(PcpError::Malformed)
    }

    /// RFC 6887, section 11.1.
    async fn map_with_pcp(&self, request: Request) -> Result<Granted, PcpError> {
        let mut message = self.header(1, request.seconds);
        message.extend(self.nonce);
        message.extend([if request.is_udp { 17 } else { 6 }, 0, 0, 0]);
        message.extend(request.internal_port.to_be_bytes());
        message.extend(request.external_port.to_be_bytes());
        message.extend(Ipv4Addr::UNSPECIFIED.to_ipv6_mapped().octets());
        let answer = self.exchange(&message).await?;
        // The response must echo the nonce and protocol (bytes 24..37) and the internal port
        // (40..42).
        if [24..37, 40..42]
            .into_iter()
            .any(|at| answer.get(at.clone()) != message.get(at))
        {
            return Err(PcpError::Malformed);
        }
        let ip = IpAddr::from(field::<16>(&answer, 44)?).to_canonical();
        Ok(Granted {
            external: (ip, u16::from_be_bytes(field(&answer, 42)?)).into(),
            seconds: u32::from_be_bytes(field(&answer, 4)?),
        })
    }

    /// RFC 6886, sections 3.2 and 3.3.
    async fn map_with_nat_pmp(&self, request: Request) -> Result<Granted, PcpError> {
        let ip: [u8; 4] = field(&self.exchange(&EXTERNAL_ADDRESS).await?, 8)?;
        let mut message = vec![NAT_PMP, if request.is_udp { 1 } else { 2 }, 0, 0];
        message.extend(request.internal_port.to_be_bytes());
        message.extend(request.external_port.to_be_bytes());
        message.extend(request.seconds.to_be_bytes());
        let answer = self.exchange(&message).await?;
        if field(&answer, 8)? != request.internal_port.to_be_bytes() {
            return Err(PcpError::Malformed);
        }
        Ok(Granted {
            external: (ip, u16::from_be_bytes(field(&answer, 10)?)).into(),
            seconds: u32::from_be_bytes(field(&answer, 12)?),
        })
    }

    /// RFC 6887, section 7.1.
    fn header(&self, opcode: u8, seconds: u32) -> Vec<u8> {
        let client = self.local_ip.to_ipv6_mapped().octets();
        [&[PCP, opcode, 0, 0][..], &seconds.to_be_bytes(), &client].concat()
    }

    /// Sends `request` until it is answered. Returns the response if it reports success.
    async fn exchange(&self, request: &[u8]) -> Result<Vec<u8>, PcpError> {
        // A new, connected socket receives neither late responses nor those of other hosts.
        let socket = UdpSocket::bind((self.local_ip, 0)).await?;
        socket.connect(self.address).await?;
        let mut answer = vec![0; MAX_MESSAGE];
        for wait in WAITS_MS.map(Duration::from_millis) {
            socket.send(request).await?;
            let Ok(length) = timeout(wait, socket.recv(&mut answer)).await else {
                continue;
            };
            answer.truncate(length?);
            let [version, opcode, _, code] = field(&answer, 0)?;
            return match code {
                _ if !request.starts_with(&[version, opcode ^ RESPONSE]) => {
                    Err(PcpError::Malformed)
                }
                0 => Ok(answer),
                _ => Err(PcpError::Refused { version, code }),
            };
        }
        Err(io::Error::from(io::ErrorKind::TimedOut).into())
    }
}

fn field<const N: usize>(message: &[u8], offset: usize) -> Result<[u8; N], PcpError> {
    let bytes = message.get(offset..).and_then(<[u8]>::first_chunk);
    bytes.copied().ok_or(PcpError::Malformed)
}

#[cfg(test)]
mod tests;
