use std::sync::Mutex;

use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::*;

#[test]
fn only_private_addresses_need_a_mapping() {
    for (address, expected) in [
        ("/ip4/192.168.1.5/tcp/4001", Some("/ip4/8.8.8.8/tcp/9")),
        (
            "/ip4/10.0.0.5/udp/4001/quic-v1",
            Some("/ip4/8.8.8.8/udp/9/quic-v1"),
        ),
        ("/ip4/127.0.0.1/tcp/4001", None),
        ("/ip4/8.8.4.4/tcp/4001", None),
        ("/ip6/fd00::5/tcp/4001", None),
        (
            "/ip4/10.0.0.5/tcp/1/p2p/12D3KooWQ8mzfHEfVuQKgQPPFGUvNhqcKWjGUhWVAbqYjCrCjTpm/p2p-circuit",
            None,
        ),
    ] {
        let local_port = LocalPort::of(&address.parse().unwrap());
        let external =
            local_port.map(|local_port| local_port.external([8, 8, 8, 8].into(), 9).to_string());
        assert_eq!(external.as_deref(), expected, "{address}");
    }
}

#[tokio::test]
async fn no_mapping_is_requested_for_a_loopback_listener() {
    let (driver, mut statuses) = mpsc::channel(1);
    let mapping_task = MappingTask::start(driver, Arc::default());
    let loopback: Multiaddr = "/ip4/127.0.0.1/tcp/4001".parse().unwrap();
    mapping_task.set_listen_addresses([&loopback].into_iter());
    let Some(Forwarding::Closed(why)) = statuses.recv().await else {
        panic!("it was asked");
    };
    assert!(why.contains("no private IPv4 address"), "{why}");
    mapping_task.close().await;
}

const HERE: Ipv4Addr = Ipv4Addr::LOCALHOST;

/// A router on loopback that takes a renewal for a conflict.
#[derive(Default)]
struct MockRouter {
    /// The arguments of each accepted `AddPortMapping`, by external port.
    table: BTreeMap<u16, String>,
    accepted: usize,
    only_permanent: bool,
}

impl MockRouter {
    fn add(&mut self, port: u16, internal: SocketAddr, description: &str) {
        let ip = internal.ip();
        let inner = internal.port();
        let entry = format!(
            "<NewExternalPort>{port}</NewExternalPort><NewProtocol>TCP</NewProtocol>\
             <NewInternalPort>{inner}</NewInternalPort><NewInternalClient>{ip}</NewInternalClient>\
             <NewPortMappingDescription>{description}</NewPortMappingDescription>"
        );
        self.table.insert(port, entry);
    }

    fn answer(&mut self, request: &str) -> String {
        let after = |start: &str| Some(request.split_once(start)?.1);
        let number = |name: &str| -> u16 {
            let text = after(&format!("<{name}>")).unwrap();
            text.split_once('<').unwrap().0.parse().unwrap()
        };
        let Some((action, arguments)) = after("<u:").and_then(|rest| rest.split_once(' ')) else {
            return "<service><serviceType>urn:schemas-upnp-org:service:WANIPConnection:1\
                    </serviceType><controlURL>/</controlURL></service>"
                .to_owned();
        };
        let result = match action {
            "AddPortMapping" if self.only_permanent && number("NewLeaseDuration") > 0 => Err(725),
            "AddPortMapping" if self.table.contains_key(&number("NewExternalPort")) => Err(718),
            "AddPortMapping" => {
                self.accepted += 1;
                let port = number("NewExternalPort");
                self.table.insert(port, arguments.to_owned());
                Ok(String::new())
            }
            "DeletePortMapping" => self.table.remove(&number("NewExternalPort")).ok_or(714),
            "GetGenericPortMappingEntry" => {
                let index = number("NewPortMappingIndex").into();
                self.table.values().nth(index).cloned().ok_or(713)
            }
            _ => Ok("<NewExternalIPAddress>192.88.99.1</NewExternalIPAddress>".to_owned()),
        };
        match result {
            Ok(fields) => format!("<{action}Response>{fields}</{action}Response>"),
            Err(code) => format!("<errorCode>{code}</errorCode>"),
        }
    }

    async fn serve(mock: Arc<Mutex<Self>>, listener: tokio::net::TcpListener) {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut request = Vec::new();
            let is_whole = |request: &[u8]| {
                request.ends_with(b"</s:Envelope>")
                    || request.starts_with(b"GET") && request.ends_with(b"\r\n\r\n")
            };
            while !is_whole(&request) && stream.read_buf(&mut request).await.unwrap() > 0 {}
            let request = String::from_utf8(request).unwrap();
            let body = mock.lock().unwrap().answer(&request);
            let length = body.len();
            let reply = format!("HTTP/1.1 200 OK\r\nContent-Length: {length}\r\n\r\n{body}");
            stream.write_all(reply.as_bytes()).await.unwrap();
        }
    }
}

/// A node with one TCP port that asks a [`MockRouter`], and renews without a pause.
struct Fixture {
    router: Arc<Mutex<MockRouter>>,
    nat: Arc<Nat>,
    listened: watch::Sender<Option<BTreeSet<LocalPort>>>,
    status: mpsc::Receiver<Forwarding>,
    task: JoinHandle<()>,
}

impl Fixture {
    async fn start(router: MockRouter, node: &TcpListener) -> Self {
        let router = Arc::new(Mutex::new(router));
        let listener = tokio::net::TcpListener::bind((HERE, 0)).await.unwrap();
        let place = format!("http://{}/", listener.local_addr().unwrap());
        tokio::spawn(MockRouter::serve(Arc::clone(&router), listener));
        let found = Router::at(&place, HERE.into()).await.unwrap();
        let find = move |_, _| std::future::ready(Ok((HERE, Mapper::Upnp(found.clone()))));
        let (listened, local_ports) = watch::channel(None);
        let (driver, status) = mpsc::channel(1);
        let nat = Arc::<Nat>::default();
        let task = tokio::spawn(maintain_mappings(
            local_ports,
            driver,
            Arc::clone(&nat),
            find,
            Duration::ZERO,
        ));
        let local_port = LocalPort {
            ip: HERE,
            port: node.local_addr().unwrap().port(),
            is_quic: false,
        };
        listened.send_replace(Some([local_port].into()));
        Self {
            router,
            nat,
            listened,
            status,
            task,
        }
    }

    async fn next(&mut self) -> Vec<Multiaddr> {
        match self.status.recv().await {
            Some(Forwarding::Open(addresses)) => addresses,
            other => panic!("{other:?}"),
        }
    }

    /// Ends the node, and returns the external ports that stay mapped.
    async fn end(self) -> Vec<u16> {
        drop((self.listened, self.status));
        self.task.await.unwrap();
        self.router.lock().unwrap().table.keys().copied().collect()
    }
}

#[tokio::test]
async fn a_mapping_is_renewed_on_the_same_port_and_removed_at_the_end() {
    let node = TcpListener::bind((HERE, 0)).unwrap();
    let mut fixture = Fixture::start(MockRouter::default(), &node).await;
    let first = fixture.next().await;
    for _ in 0..3 {
        assert_eq!(fixture.next().await, first);
    }
    assert!(fixture.router.lock().unwrap().accepted >= 4);
    assert!(!fixture.nat.permanent_mapping.load(Ordering::Relaxed));
    assert_eq!(fixture.end().await, [0u16; 0]);
}

#[tokio::test]
async fn permanent_mappings_are_reported_and_only_those_of_killed_nodes_are_removed() {
    let [node, running] = [(); 2].map(|()| TcpListener::bind((HERE, 0)).unwrap());
    // Port 0 can always be bound, like the port of a killed node.
    let killed = SocketAddr::from((HERE, 0));
    let mut router = MockRouter {
        only_permanent: true,
        ..MockRouter::default()
    };
    router.add(1, killed, "peerglass");
    router.add(2, node.local_addr().unwrap(), "peerglass");
    router.add(3, running.local_addr().unwrap(), "peerglass");
    router.add(4, killed, "another program");
    router.add(5, ([192, 168, 1, 7], 0).into(), "peerglass");
    let mut fixture = Fixture::start(router, &node).await;
    fixture.next().await;
    assert!(fixture.nat.permanent_mapping.load(Ordering::Relaxed));
    assert_eq!(fixture.end().await, [3, 4, 5]);
}
