//! A fake tor: a control port and a SOCKS port on Unix sockets, which connect streams directly.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use data_encoding::{BASE32_NOPAD, BASE64, HEXUPPER_PERMISSIVE as HEX};
use hmac::{Hmac, KeyInit, Mac};
use peerglass_net::transports::TorOptions;
use sha2::{Digest, Sha256, Sha512};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpStream, UnixListener, UnixStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

pub(crate) const PASSWORD: &str = "open \"sesame\"\r\n";
const COOKIE: [u8; 32] = [7; 32];

/// The state that the daemons of one network share.
#[derive(Default)]
pub(crate) struct Network {
    /// The target of each onion address.
    pub(crate) services: BTreeMap<String, SocketAddr>,
    /// The user name, password and destination of each SOCKS request.
    pub(crate) dials: Vec<[String; 3]>,
    /// The number of TCP connections that the daemons have opened.
    pub(crate) connections: u64,
    pub(crate) commands: Vec<String>,
}

#[derive(Clone)]
struct Shared {
    folder: PathBuf,
    methods: &'static str,
    network: Arc<Mutex<Network>>,
    has_circuit: watch::Receiver<bool>,
}

pub(crate) struct FakeTor {
    pub(crate) folder: TempDir,
    pub(crate) network: Arc<Mutex<Network>>,
    pub(crate) has_circuit: watch::Sender<bool>,
    methods: &'static str,
    tasks: Arc<Mutex<JoinSet<io::Result<()>>>>,
    listeners: JoinSet<()>,
}

impl FakeTor {
    /// Starts a daemon that offers these authentication methods.
    pub(crate) fn new(methods: &'static str) -> Self {
        let mut tor = Self {
            folder: tempfile::tempdir().unwrap(),
            network: Arc::default(),
            has_circuit: watch::channel(true).0,
            methods,
            tasks: Arc::default(),
            listeners: JoinSet::new(),
        };
        std::fs::write(tor.path("cookie"), COOKIE).unwrap();
        tor.start();
        tor
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(crate) fn options(&self) -> TorOptions {
        TorOptions::new().control(format!("unix:{}", self.path("control").display()))
    }

    pub(crate) fn start(&mut self) {
        let shared = Shared {
            folder: self.folder.path().to_owned(),
            methods: self.methods,
            network: Arc::clone(&self.network),
            has_circuit: self.has_circuit.subscribe(),
        };
        // Bind the SOCKS port first, so that it is open once a client reaches the control port.
        for port in ["socks", "control"] {
            let listener = UnixListener::bind(self.path(port)).unwrap();
            let shared = shared.clone();
            let tasks = Arc::clone(&self.tasks);
            self.listeners.spawn(async move {
                while let Ok((stream, _)) = listener.accept().await {
                    let mut tasks = tasks.lock().unwrap();
                    match port {
                        "socks" => tasks.spawn(shared.clone().socks(stream)),
                        _ => tasks.spawn(shared.clone().control(stream)),
                    };
                }
            });
        }
    }

    pub(crate) async fn stop(&mut self) {
        self.listeners.shutdown().await;
        let mut tasks = std::mem::take(&mut *self.tasks.lock().unwrap());
        tasks.shutdown().await;
        for port in ["socks", "control"] {
            std::fs::remove_file(self.path(port)).unwrap();
        }
    }
}

impl Shared {
    async fn control(mut self, stream: UnixStream) -> io::Result<()> {
        let (reader, mut writer) = stream.into_split();
        let mut lines = BufReader::new(reader).lines();
        let mut session = Session::default();
        loop {
            let reply = tokio::select! {
                line = lines.next_line() => match line? {
                    Some(line) => self.answer(&line, &mut session),
                    None => return Ok(()),
                },
                Ok(()) = self.has_circuit.changed() => {
                    let not = if *self.has_circuit.borrow() { "" } else { "NOT_" };
                    format!("650 STATUS_CLIENT NOTICE CIRCUIT_{not}ESTABLISHED")
                }
            };
            let reply = format!("{reply}\n").replace('\n', "\r\n");
            writer.write_all(reply.as_bytes()).await?;
        }
    }

    fn answer(&self, line: &str, session: &mut Session) -> String {
        let mut network = self.network.lock().unwrap();
        network.commands.push(line.to_owned());
        let folder = self.folder.display();
        let methods = self.methods;
        match line.split(' ').collect::<Vec<_>>()[..] {
            ["PROTOCOLINFO", "1"] => {
                format!("250-AUTH METHODS={methods} COOKIEFILE=\"{folder}/cookie\"\n250 OK")
            }
            ["AUTHCHALLENGE", "SAFECOOKIE", nonce] => {
                let nonces = [HEX.decode(nonce.as_bytes()).unwrap(), vec![9; 32]].concat();
                session.proof = Some(hash("controller-to-server", &nonces));
                let hash = HEX.encode(&hash("server-to-controller", &nonces));
                let nonce = HEX.encode(&[9; 32]);
                format!("250 AUTHCHALLENGE SERVERHASH={hash} SERVERNONCE={nonce}")
            }
            ["AUTHENTICATE", ref secret @ ..] => {
                let secret = HEX.decode(secret.concat().as_bytes()).unwrap();
                session.is_authenticated = methods.split(',').any(|method| match method {
                    "COOKIE" => secret == COOKIE,
                    "SAFECOOKIE" => session.proof.as_ref() == Some(&secret),
                    "HASHEDPASSWORD" => secret == PASSWORD.as_bytes(),
                    _ => true,
                });
                let failed = "515 Authentication failed";
                String::from(if session.is_authenticated {
                    "250 OK"
                } else {
                    failed
                })
            }
            _ if !session.is_authenticated => "514 Authentication required".to_owned(),
            ["GETINFO", key @ "net/listeners/socks"] => {
                format!("250-{key}=\"192.0.2.1:9050\" \"unix:{folder}/socks\"\n250 OK")
            }
            ["GETINFO", key @ "status/circuit-established"] => {
                format!("250-{key}={}\n250 OK", u8::from(*self.has_circuit.borrow()))
            }
            ["SETEVENTS", "STATUS_CLIENT"] => "250 OK".to_owned(),
            ["ADD_ONION", key, port] => {
                let new = Sha512::digest(network.commands.len().to_be_bytes());
                let new = format!("ED25519-V3:{}", BASE64.encode(&new));
                let (key, shown) = match key {
                    "NEW:ED25519-V3" => (&*new, format!("250-PrivateKey={new}\n")),
                    key => (key, String::new()),
                };
                let id = BASE32_NOPAD
                    .encode(&Sha512::digest(key)[..35])
                    .to_lowercase();
                let target = port.strip_prefix("Port=1,").unwrap().parse().unwrap();
                network.services.insert(format!("{id}.onion"), target);
                format!("250-ServiceID={id}\n{shown}250 OK")
            }
            _ => "510 Unrecognized command".to_owned(),
        }
    }

    async fn socks(self, mut stream: UnixStream) -> io::Result<()> {
        assert_eq!(read(&mut stream, 3).await?, [5, 1, 2]);
        stream.write_all(&[5, 2]).await?;
        assert_eq!(stream.read_u8().await?, 1);
        let user = text(&mut stream).await?;
        let password = text(&mut stream).await?;
        stream.write_all(&[1, 0]).await?;
        assert_eq!(read(&mut stream, 4).await?, [5, 1, 0, 3]);
        let name = text(&mut stream).await?;
        assert_eq!(stream.read_u16().await?, 1);
        let target = {
            let mut network = self.network.lock().unwrap();
            let target = network.services.get(&name).copied();
            network.dials.push([user, password, name]);
            network.connections += u64::from(target.is_some());
            target
        };
        let Some(target) = target else {
            return stream.write_all(&[5, 4, 0, 1, 0, 0, 0, 0, 0, 0]).await;
        };
        let mut service = TcpStream::connect(target).await?;
        service.set_nodelay(true)?;
        stream.write_all(&[5, 0, 0, 1, 0, 0, 0, 0, 0, 0]).await?;
        let copied = tokio::io::copy_bidirectional(&mut stream, &mut service).await;
        copied.map(drop)
    }
}

#[derive(Default)]
struct Session {
    is_authenticated: bool,
    /// The answer to the SAFECOOKIE challenge.
    proof: Option<Vec<u8>>,
}

fn hash(direction: &str, nonces: &[u8]) -> Vec<u8> {
    let key = format!("Tor safe cookie authentication {direction} hash");
    let mac = Hmac::<Sha256>::new_from_slice(key.as_bytes()).unwrap();
    let mac = mac.chain_update(COOKIE).chain_update(nonces);
    mac.finalize().into_bytes().to_vec()
}

async fn read(stream: &mut UnixStream, length: usize) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; length];
    stream.read_exact(&mut bytes).await?;
    Ok(bytes)
}

async fn text(stream: &mut UnixStream) -> io::Result<String> {
    let length = stream.read_u8().await?;
    Ok(String::from_utf8(read(stream, length.into()).await?).unwrap())
}
