//! [`Link`]: one TCP connection under Noise XK.
//!
//! The dialler knows the listener's key from the directory. A node proves its own key too, and a
//! client uses a random one. Each record has a two-byte, big-endian length prefix. An empty record
//! is a keep-alive.

use std::io;
use std::time::Duration;

use peerglass_core::codec::SimulatedPeers;
use peerglass_core::internal::noise;
use peerglass_core::{Codec, Peer};
use peerglass_mix::{Entry, Message, Wire};
use snow::{HandshakeState, StatelessTransportState};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::files::random;

const PATTERN: &str = "Noise_XK_25519_ChaChaPoly_SHA256";
const PROLOGUE: &[u8] = b"peerglass-mix 1";
/// The maximum record size in bytes: enough for a packet, its first hop and the AEAD tag.
const MAX_RECORD: usize = 2_560;
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
const KEEP_ALIVE: Duration = Duration::from_secs(15);
/// A link that has been silent or blocked for this long is closed.
const TIMEOUT: Duration = Duration::from_secs(45);

/// An event that the task of a link reports to the driver.
pub(super) enum Input {
    Opened,
    Message(Message),
    Closed(io::Error),
}

pub(super) type Inputs = mpsc::Sender<(Peer, Input)>;

/// A connection whose handshake is complete.
pub(super) struct Link {
    stream: TcpStream,
    cipher: StatelessTransportState,
}

impl Link {
    pub(super) async fn dial(node: &Entry, secret: [u8; 32]) -> io::Result<Self> {
        let dial = async {
            let stream = TcpStream::connect(node.address()).await?;
            let link = Self::handshake(stream, secret, Some(node.key().exchange_key())).await;
            link.map_err(|why| io::Error::other(format!("it did not prove the listed key: {why}")))
        };
        timeout(HANDSHAKE_TIMEOUT, dial).await?
    }

    pub(super) async fn accept(stream: TcpStream, secret: [u8; 32]) -> io::Result<Self> {
        timeout(HANDSHAKE_TIMEOUT, Self::handshake(stream, secret, None)).await?
    }

    /// Returns the X25519 key that the other side has proved.
    pub(super) fn remote_key(&self) -> Option<[u8; 32]> {
        self.cipher.get_remote_static()?.try_into().ok()
    }

    /// Moves messages in both directions, until the link fails or `outgoing` is closed and empty.
    pub(super) async fn run(
        mut self,
        peer: Peer,
        outgoing: mpsc::Receiver<Message>,
        inputs: &Inputs,
    ) -> io::Result<()> {
        let (reader, writer) = self.stream.split();
        tokio::select! {
            ended = receive(reader, &self.cipher, peer, inputs) => ended,
            ended = send(writer, &self.cipher, outgoing) => ended,
        }
    }

    async fn handshake(
        mut stream: TcpStream,
        secret: [u8; 32],
        listener: Option<[u8; 32]>,
    ) -> io::Result<Self> {
        stream.set_nodelay(true)?;
        let mut state = handshake_state(&secret, listener)?;
        let (mut reader, mut writer) = stream.split();
        let mut buffer = vec![0; MAX_RECORD];
        while !state.is_handshake_finished() {
            if state.is_my_turn() {
                let length = state
                    .write_message(&[], &mut buffer)
                    .map_err(io::Error::other)?;
                write_record(&mut writer, &buffer[..length]).await?;
            } else {
                let record = read_record(&mut reader).await?;
                state
                    .read_message(&record, &mut buffer)
                    .map_err(io::Error::other)?;
            }
        }
        let cipher = state
            .into_stateless_transport_mode()
            .map_err(io::Error::other)?;
        Ok(Self { stream, cipher })
    }
}

fn handshake_state(secret: &[u8; 32], listener: Option<[u8; 32]>) -> io::Result<HandshakeState> {
    let ephemeral = random().map_err(io::Error::other)?;
    let builder = noise::builder(PATTERN, PROLOGUE, secret, ephemeral);
    let state = builder.and_then(|builder| match &listener {
        Some(key) => builder.remote_public_key(key).ok()?.build_initiator().ok(),
        None => builder.build_responder().ok(),
    });
    state.ok_or_else(|| io::Error::other("cannot set up the Noise handshake"))
}

async fn receive(
    mut reader: ReadHalf<'_>,
    cipher: &StatelessTransportState,
    peer: Peer,
    inputs: &Inputs,
) -> io::Result<()> {
    let mut plain = vec![0; MAX_RECORD];
    for nonce in 0..u64::MAX {
        let record = timeout(TIMEOUT, read_record(&mut reader)).await??;
        let length = cipher
            .read_message(nonce, &record, &mut plain)
            .map_err(io::Error::other)?;
        // Keep-alives, and the messages of later versions, are skipped.
        if let Ok(message) = Wire.decode(&plain[..length], &mut SimulatedPeers::default())
            && inputs.send((peer, Input::Message(message))).await.is_err()
        {
            break;
        }
    }
    Ok(())
}

async fn send(
    mut writer: WriteHalf<'_>,
    cipher: &StatelessTransportState,
    mut outgoing: mpsc::Receiver<Message>,
) -> io::Result<()> {
    let mut record = vec![0; MAX_RECORD];
    for nonce in 0..u64::MAX {
        let mut plain = Vec::new();
        match timeout(KEEP_ALIVE, outgoing.recv()).await {
            Ok(Some(message)) => Wire.encode(&message, &SimulatedPeers::default(), &mut plain),
            Ok(None) => break,
            Err(_) => {}
        }
        let length = cipher
            .write_message(nonce, &plain, &mut record)
            .map_err(io::Error::other)?;
        timeout(TIMEOUT, write_record(&mut writer, &record[..length])).await??;
    }
    Ok(())
}

async fn read_record(reader: &mut ReadHalf<'_>) -> io::Result<Vec<u8>> {
    let length = usize::from(reader.read_u16().await?);
    if length > MAX_RECORD {
        return Err(io::Error::other("it speaks another protocol"));
    }
    let mut record = vec![0; length];
    reader.read_exact(&mut record).await?;
    Ok(record)
}

async fn write_record(writer: &mut WriteHalf<'_>, record: &[u8]) -> io::Result<()> {
    let length = (record.len() as u16).to_be_bytes();
    writer.write_all(&[&length, record].concat()).await
}
