//! The transport on loopback. `tests/interop_kad.rs` runs it against `libp2p-quic`.

use std::future::poll_fn;

use futures::{AsyncReadExt, AsyncWriteExt};
use libp2p::core::Endpoint as Role;
use libp2p::core::muxing::StreamMuxerExt;

use super::*;

const LOOPBACK: &str = "/ip4/127.0.0.1/udp/0/quic-v1";

struct Peer {
    id: PeerId,
    quic: Quic,
}

impl Peer {
    fn new() -> Self {
        let key = Keypair::generate_ed25519();
        Self {
            id: key.public().to_peer_id(),
            quic: Quic::new(&key, Arc::default()).unwrap(),
        }
    }

    async fn next(&mut self) -> Event {
        poll_fn(|cx| Pin::new(&mut self.quic).poll(cx)).await
    }

    /// Listens on `address`, and returns the listener with its loopback address.
    async fn listen(&mut self, address: &str) -> (ListenerId, Multiaddr) {
        let id = ListenerId::next();
        self.quic.listen_on(id, address.parse().unwrap()).unwrap();
        loop {
            let address = self.next().await.into_new_address().unwrap();
            if socket_address(&address).unwrap().ip().is_loopback() {
                return (id, address);
            }
        }
    }

    fn dial(&mut self, address: &Multiaddr, role: Role, port_use: PortUse) -> Handshake {
        let options = DialOpts { role, port_use };
        self.quic.dial(address.clone(), options).unwrap()
    }

    /// The next inbound connection, and where it came from.
    async fn accept(&mut self) -> ((PeerId, Connection), Multiaddr) {
        loop {
            if let Some((handshake, from)) = self.next().await.into_incoming() {
                return (handshake.await.unwrap(), from);
            }
        }
    }

    /// Both ends of a connection to `other`, and the address that `other` sees.
    async fn connect(
        &mut self,
        other: &mut Peer,
        address: &Multiaddr,
        port_use: PortUse,
    ) -> (Connection, Connection, Multiaddr) {
        let dial = self.dial(address, Role::Dialer, port_use);
        let (dialled, ((client, inbound), from)) = tokio::join!(dial, other.accept());
        let (server, outbound) = dialled.unwrap();
        assert_eq!((client, server), (self.id, other.id));
        (outbound, inbound, from)
    }
}

async fn open(connection: &mut Connection) -> connection::Stream {
    let opened = poll_fn(|cx| connection.poll_outbound_unpin(cx));
    opened.await.unwrap()
}

#[test]
fn only_direct_addresses_of_quic_version_1_are_taken() {
    let socket = |text: &str| socket_address(&text.parse().unwrap());
    let peer = PeerId::random();
    for (text, expected) in [
        ("/ip4/192.0.2.1/udp/7/quic-v1", "192.0.2.1:7"),
        ("/ip6/2001:db8::1/udp/7/quic-v1", "[2001:db8::1]:7"),
    ] {
        let expected = expected.parse().unwrap();
        assert_eq!(multiaddr(expected).to_string(), text);
        assert_eq!(socket(text), Some(expected));
        assert_eq!(socket(&format!("{text}/p2p/{peer}")), Some(expected));
        assert_eq!(socket(&format!("{text}/p2p/{peer}/p2p-circuit")), None);
        assert_eq!(socket(&format!("{text}/webtransport")), None);
    }
    for other in ["udp/7/quic", "udp/7", "tcp/7/quic-v1"] {
        assert_eq!(socket(&format!("/ip4/192.0.2.1/{other}")), None);
    }
}

#[tokio::test]
async fn a_dial_comes_from_the_listening_port_unless_it_asks_for_a_new_one() {
    for listen in [LOOPBACK, "/ip4/0.0.0.0/udp/0/quic-v1"] {
        let (mut here, mut there) = (Peer::new(), Peer::new());
        let (_, address) = there.listen(LOOPBACK).await;
        let (_, _, first) = here.connect(&mut there, &address, PortUse::Reuse).await;
        let (_, _, second) = here.connect(&mut there, &address, PortUse::Reuse).await;
        assert_eq!(first, second);
        let (_, own) = here.listen(listen).await;
        let (_, _, from) = here.connect(&mut there, &address, PortUse::Reuse).await;
        assert_eq!(from, own);
        let (_, _, from) = here.connect(&mut there, &address, PortUse::New).await;
        assert_ne!(from, own);
    }
}

#[tokio::test]
async fn the_server_of_a_hole_punch_takes_the_connection_of_the_client() {
    let (mut here, mut there) = (Peer::new(), Peer::new());
    let (_, own) = here.listen(LOOPBACK).await;
    let (_, other) = there.listen(LOOPBACK).await;
    let out = here.dial(&other, Role::Dialer, PortUse::Reuse);
    let back = there.dial(&own, Role::Listener, PortUse::Reuse);
    // The client accepts nothing, so both have the same connection.
    let (out, back) = tokio::select! {
        both = futures::future::join(out, back) => both,
        _ = there.accept() => panic!("the connection was reported twice"),
    };
    assert_eq!((out.unwrap().0, back.unwrap().0), (there.id, here.id));
}

#[tokio::test(start_paused = true)]
async fn the_server_of_a_hole_punch_sends_random_bytes_and_dials_if_no_client_comes() {
    let (mut peer, silent) = (Peer::new(), UdpSocket::bind("127.0.0.1:0").unwrap());
    let (_, own) = peer.listen(LOOPBACK).await;
    let address = multiaddr(silent.local_addr().unwrap());
    assert!(
        peer.dial(&address, Role::Listener, PortUse::Reuse)
            .await
            .is_err()
    );
    silent.set_nonblocking(true).unwrap();
    let mut packets = std::iter::from_fn(|| silent.recv_from(&mut [0; 2048]).ok());
    assert_eq!(packets.next(), Some((64, socket_address(&own).unwrap())));
    assert!(packets.any(|(length, _)| length >= 1200));
}

#[tokio::test]
async fn both_dials_of_a_hole_punch_succeed() {
    let (mut here, mut there) = (Peer::new(), Peer::new());
    let (_, own) = here.listen(LOOPBACK).await;
    let (_, other) = there.listen(LOOPBACK).await;
    let out = here.dial(&other, Role::Dialer, PortUse::Reuse);
    let back = there.dial(&own, Role::Dialer, PortUse::Reuse);
    let (out, back, came, went) = tokio::join!(out, back, here.accept(), there.accept());
    assert_eq!((out.unwrap().0, back.unwrap().0), (there.id, here.id));
    assert_eq!((came.1, went.1), (other, own));
}

#[tokio::test]
async fn a_closed_stream_still_reads_and_a_removed_listener_ends_its_connections() {
    let (mut here, mut there) = (Peer::new(), Peer::new());
    let (listener, address) = there.listen(LOOPBACK).await;
    let (mut outbound, mut inbound, _) = here.connect(&mut there, &address, PortUse::Reuse).await;
    let mut stream = open(&mut outbound).await;
    let (sent, mut echoed) = (vec![7; 2 << 20], Vec::new());
    let ask = async {
        stream.write_all(&sent).await.unwrap();
        stream.close().await.unwrap();
        stream.close().await.unwrap();
        stream.read_to_end(&mut echoed).await.unwrap();
    };
    let echo = async {
        let stream = poll_fn(|cx| inbound.poll_inbound_unpin(cx)).await;
        let (reader, mut writer) = stream.unwrap().split();
        futures::io::copy(reader, &mut writer).await.unwrap();
        writer.close().await.unwrap();
    };
    tokio::join!(ask, echo);
    assert!(echoed == sent);

    assert!(there.quic.remove_listener(listener));
    assert!(!there.quic.remove_listener(listener));
    let event = there.next().await;
    std::assert_matches!(
        event,
        Event::ListenerClosed { listener_id, .. } if listener_id == listener
    );
    let next = poll_fn(|cx| outbound.poll_inbound_unpin(cx)).await;
    assert!(next.is_err());
}

#[tokio::test]
async fn only_a_connection_that_delivers_bulk_data_holds_a_large_window() {
    let (mut here, mut there) = (Peer::new(), Peer::new());
    let (_, address) = there.listen(LOOPBACK).await;
    let (mut outbound, mut inbound, _) = here.connect(&mut there, &address, PortUse::Reuse).await;
    let taken =
        |peer: &Peer| window::LARGE_WINDOWS - peer.quic.inbound.large_windows.available_permits();
    let (mut sending, mut data) = (open(&mut outbound).await, vec![0; 2 << 20]);
    sending.write_all(&[0; 100]).await.unwrap();
    let mut receiving = poll_fn(|cx| inbound.poll_inbound_unpin(cx)).await.unwrap();
    receiving.read_exact(&mut data[..100]).await.unwrap();
    assert_eq!(taken(&there), 0);
    let sent = data.clone();
    tokio::try_join!(sending.write_all(&sent), receiving.read_exact(&mut data)).unwrap();
    assert_eq!((taken(&here), taken(&there)), (0, 1));
    // More than the initial window arrives without being read.
    let unread = vec![0; 10 << 20];
    let written = tokio::time::timeout(Duration::from_secs(90), sending.write_all(&unread));
    written.await.unwrap().unwrap();
    drop((receiving, inbound));
    assert_eq!(taken(&there), 0);
}

#[tokio::test]
async fn a_new_connection_buffers_little_and_a_full_buffer_takes_short_messages() {
    let (mut here, mut there) = (Peer::new(), Peer::new());
    let (_, address) = there.listen(LOOPBACK).await;
    let (mut outbound, _inbound, _) = here.connect(&mut there, &address, PortUse::Reuse).await;
    let (mut bulk, mut ping) = (open(&mut outbound).await, open(&mut outbound).await);
    // No other task runs from here on, so nothing is sent or acknowledged.
    let data = vec![0; 1 << 20];
    let write = || bulk.write(&data).now_or_never().map(Result::unwrap);
    let buffered: usize = std::iter::from_fn(write).sum();
    assert!((256 << 10..1 << 20).contains(&buffered), "{buffered}");
    assert_eq!(ping.write(&[0; 32]).now_or_never().unwrap().unwrap(), 32);
}

#[tokio::test]
async fn a_close_arrives_although_the_congestion_window_is_full() {
    let (mut here, mut there) = (Peer::new(), Peer::new());
    let (_, address) = there.listen(LOOPBACK).await;
    let (mut outbound, mut inbound, _) = here.connect(&mut there, &address, PortUse::Reuse).await;
    let mut bulk = open(&mut outbound).await;
    bulk.write_all(&vec![0; 200 << 10]).await.unwrap();
    // The first packets have arrived, and most of the data waits for their acknowledgement.
    let _stream = poll_fn(|cx| inbound.poll_inbound_unpin(cx)).await.unwrap();
    outbound.close().await.unwrap();
    let ended = poll_fn(|cx| inbound.poll_inbound_unpin(cx)).now_or_never();
    let why = ended.and_then(Result::err);
    let is_closed = matches!(why, Some(quinn::ConnectionError::ApplicationClosed(_)));
    assert!(is_closed, "{why:?}");
}

#[tokio::test(start_paused = true)]
async fn a_silent_port_times_out_and_cannot_be_listened_on() {
    let silent = UdpSocket::bind("127.0.0.1:0").unwrap();
    let address = multiaddr(silent.local_addr().unwrap());
    let mut peer = Peer::new();
    let dialled = peer.dial(&address, Role::Dialer, PortUse::Reuse).await;
    assert_eq!(dialled.err().unwrap().kind(), io::ErrorKind::TimedOut);
    let Err(TransportError::Other(error)) = peer.quic.listen_on(ListenerId::next(), address) else {
        panic!("the port is in use");
    };
    assert_eq!(error.kind(), io::ErrorKind::AddrInUse);
}
