//! [`Socket`]: the address of one of tor's ports, on this machine.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::{fmt, io};

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

use crate::transports::tcp::Tcp;

/// A connection over TCP or a Unix socket.
pub(super) type Stream = Box<dyn Duplex>;

pub(super) trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Socket {
    Tcp(SocketAddr),
    Unix(PathBuf),
}

impl Socket {
    /// Parses an address without resolving a name. `None`: it is invalid, or not of this machine.
    pub(super) fn parse(text: &str) -> Option<Self> {
        if let Some(path) = text.strip_prefix("unix:") {
            return Some(Self::Unix(path.into()));
        }
        let text = text.replacen("localhost:", "127.0.0.1:", 1);
        let mut address: SocketAddr = text.parse().ok()?;
        // Tor reports a port on all interfaces under the unspecified address.
        match address {
            _ if !address.ip().is_unspecified() => {}
            SocketAddr::V4(_) => address.set_ip(Ipv4Addr::LOCALHOST.into()),
            SocketAddr::V6(_) => address.set_ip(Ipv6Addr::LOCALHOST.into()),
        }
        address.ip().is_loopback().then_some(Self::Tcp(address))
    }

    pub(super) async fn connect(&self) -> io::Result<Stream> {
        match self {
            Self::Tcp(address) => {
                let stream = TcpStream::connect(address).await?;
                Ok(Box::new(Tcp::new(stream)))
            }
            #[cfg(unix)]
            Self::Unix(path) => Ok(Box::new(tokio::net::UnixStream::connect(path).await?)),
            #[cfg(not(unix))]
            Self::Unix(_) => Err(io::Error::new(
                io::ErrorKind::Unsupported,
                "Tor has no Unix sockets on this system, so name a TCP port",
            )),
        }
    }
}

impl fmt::Display for Socket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(address) => address.fmt(f),
            Self::Unix(path) => write!(f, "unix:{}", path.display()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_addresses_of_this_machine_are_read() {
        let read = |text| Socket::parse(text).map(|socket| socket.to_string());
        for text in ["127.0.0.1:7", "localhost:7", "0.0.0.0:7"] {
            assert_eq!(read(text).as_deref(), Some("127.0.0.1:7"), "{text}");
        }
        assert_eq!(read("[::]:7").as_deref(), Some("[::1]:7"));
        assert_eq!(read("unix:a b").as_deref(), Some("unix:a b"));
        for text in ["192.0.2.1:7", "tor.example:7", "alocalhost:7", "7", ""] {
            assert_eq!(read(text), None, "{text}");
        }
    }
}
