//! [`Listener`]: the address, the port and the secret token of a link.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::time::Duration;

use peerglass_node::internal::interfaces::best_on_lan;
use ring::digest::{SHA256, digest};
use tokio::net::TcpListener;

use crate::error::{Code, Error, While};
use crate::report::Reporter;

pub(super) const CREATING_LINK: &str = "make a link";
/// The interval between checks that the machine still has the address of a link.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

pub(super) struct Listener {
    pub(super) socket: TcpListener,
    pub(super) address: SocketAddr,
    pub(super) token: Token,
}

/// The first component of every path of a link.
#[derive(Clone)]
pub(super) struct Token(pub(super) String);

impl Listener {
    /// Listens on the one of `addresses` that a phone most likely reaches. Port 0 is any free one.
    pub(super) async fn bind(
        addresses: impl Iterator<Item = IpAddr>,
        port: u16,
    ) -> Result<Self, Error> {
        let doing = || CREATING_LINK.to_owned();
        let Some(ip) = best_on_lan(addresses) else {
            let why = "this machine has no address: connect it to a network";
            return Err(Error::new(Code::Failed, CREATING_LINK, why));
        };
        let socket = TcpListener::bind((ip, port)).await;
        let socket = socket.map_err(|why| explain(why, ip, port))?;
        let address = socket.local_addr().while_doing(doing)?;
        let mut secret = [0; 16];
        getrandom::fill(&mut secret).while_doing(doing)?;
        Ok(Self {
            socket,
            address,
            token: Token(data_encoding::BASE32_NOPAD.encode(&secret).to_lowercase()),
        })
    }

    pub(super) fn url(&self) -> String {
        format!("http://{}/{}", self.address, self.token.0)
    }

    /// Warns, with the `remedy`, whenever the machine has lost the address. It never returns.
    pub(super) async fn watch_address(&self, reporter: &Reporter, remedy: &str) {
        let ip = self.address.ip();
        let mut had_it = true;
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let bound = UdpSocket::bind((ip, 0));
            let has_it = !bound.is_err_and(|it| it.kind() == ErrorKind::AddrNotAvailable);
            if std::mem::replace(&mut had_it, has_it) && !has_it {
                reporter.warn(format_args!(
                    "the link does not work, because this machine no longer has the address {ip}: \
                     {remedy}"
                ));
            }
        }
    }
}

impl Token {
    /// Returns whether `text` is the token. It compares hashes to avoid a timing side channel, and
    /// ignores case because a QR code uses capitals.
    pub(super) fn is(&self, text: &str) -> bool {
        let hash = |text: &str| digest(&SHA256, text.to_ascii_lowercase().as_bytes());
        hash(text).as_ref() == hash(&self.0).as_ref()
    }
}

fn explain(error: io::Error, ip: IpAddr, port: u16) -> Error {
    let why = match error.kind() {
        ErrorKind::AddrInUse => {
            format!("port {port} of {ip} is in use: choose another, or end the program that has it")
        }
        ErrorKind::PermissionDenied => format!("port {port} is reserved: choose one above 1023"),
        ErrorKind::AddrNotAvailable => format!("{ip} is not an address of this machine"),
        _ => return Error::new(Code::Failed, CREATING_LINK, error),
    };
    Error::new(Code::Failed, CREATING_LINK, why)
}
