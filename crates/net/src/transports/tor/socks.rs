//! Connects to an onion service through tor's SOCKS5 port (RFC 1928 and 1929, socks-extensions).
//!
//! Tor puts streams with different credentials on different circuits. The user name is random for
//! each run of a peer and the password is the destination, so no two peers and no two contacts
//! share a circuit.

use std::io;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};

use super::socket::{Socket, Stream};

/// The virtual port of every peer's onion service.
pub(super) const PORT: u16 = 1;
const VERSION: u8 = 5;
/// The method "user name and password", and the version of its exchange.
const LOGIN: u8 = 2;
const LOGIN_VERSION: u8 = 1;
const CONNECT: u8 = 1;
const IPV4: u8 = 1;
const NAME: u8 = 3;
const IPV6: u8 = 4;

/// A failed dial: the label for metrics, and the reason.
pub(super) type Failure = (&'static str, String);

/// Returns a stream to `onion`. `user` and `onion` must each be shorter than 256 bytes.
pub(super) async fn connect(socks: &Socket, user: &str, onion: &str) -> Result<Stream, Failure> {
    let exchange = async {
        let mut stream = socks.connect().await?;
        stream.write_all(&[VERSION, 1, LOGIN]).await?;
        expect(&mut stream, [VERSION, LOGIN]).await?;
        let with_length = |text: &str| [&[text.len() as u8], text.as_bytes()].concat();
        let login = [vec![LOGIN_VERSION], with_length(user), with_length(onion)];
        stream.write_all(&login.concat()).await?;
        expect(&mut stream, [LOGIN_VERSION, 0]).await?;
        let head = vec![VERSION, CONNECT, 0, NAME];
        let request = [head, with_length(onion), PORT.to_be_bytes().into()];
        stream.write_all(&request.concat()).await?;
        io::Result::Ok((read_reply(&mut stream).await?, stream))
    };
    match exchange.await {
        Ok((0, stream)) => Ok(stream),
        Ok((status, _)) => Err(explain(status)),
        Err(why) => {
            let remedy = "check that tor runs, and `tor.socks`";
            Err((
                "proxy",
                format!("tor's SOCKS port {socks} failed: {why}; {remedy}"),
            ))
        }
    }
}

async fn expect(stream: &mut Stream, expected: [u8; 2]) -> io::Result<()> {
    let is_expected = stream.read_u16().await?.to_be_bytes() == expected;
    is_expected.then_some(()).ok_or_else(invalid)
}

/// Reads the reply to a request, and returns its status.
pub(super) async fn read_reply(from: &mut (impl AsyncRead + Unpin)) -> io::Result<u8> {
    let [version, status, _, kind] = from.read_u32().await?.to_be_bytes();
    let address = match (version, kind) {
        (VERSION, IPV4) => 4,
        (VERSION, IPV6) => 16,
        (VERSION, NAME) => usize::from(from.read_u8().await?),
        _ => return Err(invalid()),
    };
    from.read_exact(&mut vec![0; address + 2]).await?;
    Ok(status)
}

fn invalid() -> io::Error {
    io::Error::other("the reply is not SOCKS5 with a login")
}

/// Explains a status. Those from 0xF0 on need `ExtendedErrors` at the port.
fn explain(status: u8) -> Failure {
    let (cause, why) = match status {
        0x02 => (
            "proxy",
            "this SOCKS port allows no onion traffic: set `tor.socks` to one that does",
        ),
        0x04 | 0xF0 => (
            "unreachable",
            "tor finds no such onion service: the peer is offline, or has only just started",
        ),
        0x05 => ("refused", "the onion service is no Peerglass peer"),
        0x06 | 0xF7 => ("timeout", "the onion service did not answer: try again"),
        0xF6 => ("address", "the onion address is mistyped: copy it again"),
        _ => (
            "unreachable",
            "tor could not connect: check the address, and read tor's log",
        ),
    };
    (cause, format!("{why} (SOCKS status {status:#04x})"))
}
