//! Scripted routers on loopback. `crates/cli/tests/nat.rs` runs the client against miniupnpd.

use super::*;

const NONCE: Nonce = [7; 12];
const ANNOUNCED: &[u8] = &[2, 128, 0, 0];
const OLD_VERSION: &[u8] = &[0, 128, 0, 1, 0, 0, 0, 0];
const ADDRESS: &[u8] = &[0, 128, 0, 0, 0, 0, 0, 0, 192, 0, 2, 1];
const MAPPED_BY_NAT_PMP: &[u8] = &[0, 129, 0, 0, 0, 0, 0, 0, 0, 5, 0, 9, 0, 0, 0, 120];

fn mapped_by_pcp() -> Vec<u8> {
    let ip = Ipv4Addr::new(192, 0, 2, 1).to_ipv6_mapped().octets();
    let header = [2, 129, 0, 0, 0, 0, 0, 120];
    let ports = [17, 0, 0, 0, 0, 5, 0, 9];
    [&header[..], &[0; 16], &NONCE, &ports, &ip].concat()
}

/// Maps UDP port 5 at a router that gives these answers. An empty one is lost.
async fn map(answers: &[&[u8]]) -> Result<Granted, PcpError> {
    let router = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let serve = async {
        let mut answered = None;
        for answer in answers {
            // A busy machine makes the client retransmit.
            let (from, request) = loop {
                let mut request = [0; 64];
                let (_, from) = router.recv_from(&mut request).await.unwrap();
                if answered != Some((from, request)) {
                    break (from, request);
                }
            };
            if !answer.is_empty() {
                router.send_to(answer, from).await.unwrap();
                answered = Some((from, request));
            }
        }
    };
    let ask = async {
        let server = Server::at(router.local_addr().unwrap(), Ipv4Addr::LOCALHOST, NONCE).await;
        let request = Request {
            is_udp: true,
            internal_port: 5,
            external_port: 5,
            seconds: 3600,
        };
        server.unwrap().map(request).await
    };
    tokio::join!(serve, ask).1
}

#[tokio::test]
async fn the_router_chooses_the_protocol_the_port_and_the_lifetime() {
    let external = ([192, 0, 2, 1], 9).into();
    let seconds = 120;
    for answers in [
        &[ANNOUNCED, &[], &mapped_by_pcp()][..],
        &[OLD_VERSION, ADDRESS, ADDRESS, MAPPED_BY_NAT_PMP],
    ] {
        assert_eq!(map(answers).await.unwrap(), Granted { external, seconds });
    }
}

#[tokio::test]
async fn a_refusal_names_its_cause() {
    let error = map(&[ANNOUNCED, &[2, 129, 0, 2]]).await.unwrap_err();
    assert_eq!(error.to_string(), "not authorised, result 2");
}

#[tokio::test]
async fn a_truncated_response_or_one_for_another_mapping_is_rejected() {
    let whole = mapped_by_pcp();
    let truncated = (1..whole.len()).map(|length| whole[..length].to_vec());
    // The version, opcode, lifetime, nonce, protocol and both ports.
    let zeroed =
        [0, 1, 7, 24, 36, 41, 43].map(|at| [&whole[..at], &[0], &whole[at + 1..]].concat());
    for answer in truncated.chain(zeroed) {
        let result = map(&[ANNOUNCED, &answer]).await;
        std::assert_matches!(result, Err(PcpError::Malformed), "{answer:?}");
    }
    for length in 1..MAPPED_BY_NAT_PMP.len() {
        let result = map(&[OLD_VERSION, ADDRESS, ADDRESS, &MAPPED_BY_NAT_PMP[..length]]).await;
        std::assert_matches!(result, Err(PcpError::Malformed), "{length}");
    }
}
