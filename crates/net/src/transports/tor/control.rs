//! The control connection: authenticates, publishes the onion service, and watches tor.
//!
//! ```text
//!   PROTOCOLINFO ─▶ (AUTHCHALLENGE) ─▶ AUTHENTICATE ─▶ ADD_ONION ─▶ SETEVENTS, GETINFO ─▶ events
//! ```

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use data_encoding::HEXLOWER_PERMISSIVE as HEX;
use hmac::{Hmac, KeyInit, Mac};
use peerglass_core::internal::backoff;
use peerglass_core::plain::one_line;
use sha2::Sha256;
use tokio::io::{AsyncWriteExt, BufReader};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use super::key::is_key;
use super::reply::Reply;
use super::socket::{Socket, Stream};
use super::socks::PORT;
use super::{Report, TorOptions, is_onion};

/// The timeout of a command to tor.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Bounds of the interval between attempts to connect again.
const FIRST_RETRY: Duration = Duration::from_millis(100);
const LONGEST_RETRY: Duration = Duration::from_secs(5);
/// The HMAC keys of SAFECOOKIE (control-spec, section 3.24).
const SERVER_KEY: &[u8] = b"Tor safe cookie authentication server-to-controller hash";
const CLIENT_KEY: &[u8] = b"Tor safe cookie authentication controller-to-server hash";
const COOKIE_LEN: u64 = 32;
const OK: u16 = 250;
const EVENT: u16 = 650;

/// The availability of tor.
pub(super) struct Status {
    /// Its SOCKS port. `None`: there is no control connection.
    pub(super) socks: Option<Socket>,
    pub(super) problem: Option<String>,
}

/// The state needed to publish an onion service again.
pub(super) struct Service {
    options: TorOptions,
    port: Socket,
    key: String,
    /// The local address to which tor forwards the service's connections.
    target: SocketAddr,
}

/// A control connection with a published service.
pub(super) struct Session {
    control: Control,
    pub(super) address: String,
    socks: Socket,
    has_circuit: bool,
}

impl Service {
    /// Publishes a service at the first control port that accepts the login. Without a key, tor
    /// generates one.
    pub(super) async fn publish(
        options: &TorOptions,
        key: Option<String>,
        target: SocketAddr,
    ) -> Result<(Self, Session), String> {
        options.socks_port()?;
        let control = Control::log_in(options.control_ports()?, options).await?;
        let mut service = Self {
            options: options.clone(),
            port: control.port.clone(),
            key: key.unwrap_or_else(|| "NEW:ED25519-V3".to_owned()),
            target,
        };
        let session = service.start(control).await?;
        Ok((service, session))
    }

    pub(super) fn key(&self) -> &str {
        &self.key
    }

    /// Reports tor's status, and publishes the service again whenever tor has restarted.
    pub(super) async fn keep_published(
        mut self,
        mut session: Session,
        reports: mpsc::Sender<Report>,
    ) {
        // This task ends with the transport, so a report cannot fail.
        let report = async |status| drop(reports.send(Report::Status(status)).await);
        loop {
            while session.next_change().await {
                report(session.status()).await;
            }
            drop(session);
            let mut problem = format!("tor at {} has stopped: start it again", self.port);
            let mut reported = String::new();
            let mut retries = 0;
            session = loop {
                if problem != reported {
                    reported.clone_from(&problem);
                    let socks = None;
                    let problem = Some(problem.clone());
                    report(Status { socks, problem }).await;
                }
                sleep(backoff::delay(FIRST_RETRY, retries, LONGEST_RETRY)).await;
                retries = retries.saturating_add(1);
                if let Ok(mut control) = Control::connect(self.port.clone()).await {
                    let started = async {
                        control.authenticate(&self.options).await?;
                        self.start(control).await
                    };
                    match started.await {
                        Ok(session) => break session,
                        Err(why) => problem = why,
                    }
                }
            };
            report(session.status()).await;
        }
    }

    async fn start(&mut self, mut control: Control) -> Result<Session, String> {
        let socks = match self.options.socks_port()? {
            Some(socks) => socks,
            None => control.socks_port().await?,
        };
        let command = format!("ADD_ONION {} Port={PORT},{}", self.key, self.target);
        let remedy = "check that no other process runs this peer, and that tor is a client of \
                      version 0.4 or later";
        let reply = control.request(&command, remedy).await?;
        let address = format!("{}.onion", reply.value("ServiceID").unwrap_or_default());
        let key = reply.value("PrivateKey").unwrap_or(&self.key).to_owned();
        if !is_onion(&address) || !is_key(&key) {
            return Err(control.failed("returned no valid onion service", remedy));
        }
        self.key = key;
        control.request("SETEVENTS STATUS_CLIENT", remedy).await?;
        let status = control
            .request("GETINFO status/circuit-established", remedy)
            .await?;
        Ok(Session {
            control,
            address,
            socks,
            has_circuit: status.has("status/circuit-established=1"),
        })
    }
}

impl Session {
    pub(super) fn status(&self) -> Status {
        let problem = "tor has no circuit yet: wait until it has bootstrapped, or read its log";
        Status {
            socks: Some(self.socks.clone()),
            problem: (!self.has_circuit).then(|| problem.to_owned()),
        }
    }

    /// Waits until tor gains or loses its circuits. Returns false if the connection has closed.
    async fn next_change(&mut self) -> bool {
        while let Ok(event) = Reply::read(&mut self.control.stream).await {
            let change = match self.has_circuit {
                true => "CIRCUIT_NOT_ESTABLISHED",
                false => "CIRCUIT_ESTABLISHED",
            };
            if event.has(change) {
                self.has_circuit = !self.has_circuit;
                return true;
            }
        }
        false
    }
}

struct Control {
    port: Socket,
    stream: BufReader<Stream>,
}

impl Control {
    async fn connect(port: Socket) -> std::io::Result<Self> {
        let stream = BufReader::new(port.connect().await?);
        Ok(Self { port, stream })
    }

    /// Tries each port in turn, because the system's tor and Tor Browser can run together.
    async fn log_in(ports: Vec<Socket>, options: &TorOptions) -> Result<Self, String> {
        let mut reasons = Vec::new();
        let mut refusals = Vec::new();
        for port in ports {
            match Self::connect(port.clone()).await {
                Ok(mut control) => match control.authenticate(options).await {
                    Ok(()) => return Ok(control),
                    Err(why) => refusals.push(why),
                },
                Err(why) => reasons.push(format!("{port}: {why}")),
            }
        }
        if !refusals.is_empty() {
            return Err(refusals.join("; "));
        }
        Err(format!(
            "cannot reach tor's control port ({}): install and start tor, with `ControlPort 9051` \
             and `CookieAuthentication 1` in its torrc, or set `tor.control`. For Debian's tor, \
             it is enough to join the group `debian-tor`",
            reasons.join("; ")
        ))
    }

    /// Sends a command, and returns its reply if it has succeeded. Errors quote no argument.
    async fn request(&mut self, command: &str, remedy: &str) -> Result<Reply, String> {
        let exchange = async {
            let line = format!("{command}\r\n");
            self.stream.write_all(line.as_bytes()).await?;
            loop {
                let reply = Reply::read(&mut self.stream).await?;
                if reply.status != EVENT {
                    return std::io::Result::Ok(reply);
                }
            }
        };
        let verb = command.split(' ').next().unwrap_or_default();
        let why = match timeout(TIMEOUT, exchange).await {
            Ok(Ok(reply)) if reply.status == OK => return Ok(reply),
            Ok(Ok(reply)) => {
                let what = format!("refused {verb} ({:.200})", reply.words.join(" "));
                return Err(self.failed(&what, remedy));
            }
            Ok(Err(why)) => why.to_string(),
            Err(_) => "it timed out".to_owned(),
        };
        let remedy = "check that this is its `ControlPort`, and not its `SocksPort`";
        Err(self.failed(&format!("did not answer {verb} ({why})"), remedy))
    }

    fn failed(&self, what: &str, remedy: &str) -> String {
        format!("tor at {} {}: {remedy}", self.port, one_line(what))
    }

    async fn authenticate(&mut self, options: &TorOptions) -> Result<(), String> {
        let info = self.request("PROTOCOLINFO 1", "update it").await?;
        let methods = info.value("METHODS").unwrap_or_default();
        let offers = |method| methods.split(',').any(|other| other == method);
        let named = info.value("COOKIEFILE").map(Path::new);
        let secret = match (&options.password, options.cookie.as_deref().or(named)) {
            _ if offers("NULL") => Vec::new(),
            (Some(password), _) if offers("HASHEDPASSWORD") => password.clone().into_bytes(),
            (_, Some(file)) if offers("SAFECOOKIE") => self.prove(&cookie(file).await?).await?,
            // `COOKIE` sends the file's contents, so the user must have configured the path.
            // Otherwise any process that listens at the port could name a file and read it.
            (_, Some(file)) if offers("COOKIE") && options.cookie.is_some() => cookie(file).await?,
            _ => {
                let what = format!("asks for authentication by {methods:.100}");
                return Err(self.failed(&what, "set `tor.password` or `tor.cookie`"));
            }
        };
        let command = format!("AUTHENTICATE {}", HEX.encode(&secret));
        let remedy = "check `tor.password` or `tor.cookie`";
        self.request(command.trim_end(), remedy).await.map(drop)
    }

    /// Verifies that tor knows the cookie, and returns the proof that this peer does.
    async fn prove(&mut self, cookie: &[u8]) -> Result<Vec<u8>, String> {
        let mut nonce = [0; 32];
        getrandom::fill(&mut nonce).map_err(|why| why.to_string())?;
        let command = format!("AUTHCHALLENGE SAFECOOKIE {}", HEX.encode(&nonce));
        let reply = self.request(&command, "update it").await?;
        let bytes = |key| {
            let text = reply.value(key).unwrap_or_default();
            HEX.decode(text.as_bytes()).unwrap_or_default()
        };
        let message = [cookie, &nonce, &bytes("SERVERNONCE")].concat();
        let mac = |key| {
            let mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC takes keys of any length");
            mac.chain_update(&message)
        };
        if mac(SERVER_KEY).verify_slice(&bytes("SERVERHASH")).is_err() {
            let remedy = "check that `tor.cookie` is this tor's, and that no other program listens \
                          there";
            return Err(self.failed("does not know the cookie", remedy));
        }
        Ok(mac(CLIENT_KEY).finalize().into_bytes().to_vec())
    }

    async fn socks_port(&mut self) -> Result<Socket, String> {
        let remedy = "its torrc needs a `SocksPort` and `DisableNetwork 0`, or set `tor.socks`";
        let reply = self.request("GETINFO net/listeners/socks", remedy).await?;
        let words = reply.words.iter();
        let mut ports = words.map(|word| word.trim_start_matches("net/listeners/socks="));
        let port = ports.find_map(Socket::parse);
        port.ok_or_else(|| self.failed("has no SOCKS port on this machine", remedy))
    }
}

async fn cookie(file: &Path) -> Result<Vec<u8>, String> {
    let read = async {
        // A pipe or a device could block, or never end.
        let metadata = tokio::fs::metadata(file).await?;
        if !metadata.is_file() || metadata.len() != COOKIE_LEN {
            return Err(std::io::Error::other("it is no file of 32 bytes"));
        }
        tokio::fs::read(file).await
    };
    read.await.map_err(|why| {
        format!(
            "cannot read tor's cookie {}: {why}; join the group that may read it (`debian-tor` on \
             Debian), or set `tor.cookie` or `tor.password`",
            one_line(file.display())
        )
    })
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncBufReadExt;
    use tokio::net::TcpListener;

    use super::*;

    /// Returns a control port that offers this method, and accepts every command.
    async fn port(method: &'static str) -> Socket {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = Socket::Tcp(listener.local_addr().unwrap());
        tokio::spawn(async move {
            let (reader, mut writer) = listener.accept().await.unwrap().0.into_split();
            let mut lines = BufReader::new(reader).lines();
            while let Ok(Some(_)) = lines.next_line().await {
                let reply = format!("250-AUTH METHODS={method}\r\n250 OK\r\n");
                writer.write_all(reply.as_bytes()).await.unwrap();
            }
        });
        port
    }

    #[tokio::test]
    async fn after_a_refused_login_the_next_port_is_tried() {
        let options = TorOptions::new();
        let ports = vec![port("HASHEDPASSWORD").await, port("NULL").await];
        let control = Control::log_in(ports.clone(), &options).await.unwrap();
        assert_eq!(control.port, ports[1]);

        let ports = vec![port("HASHEDPASSWORD").await, port("COOKIE").await];
        let error = Control::log_in(ports, &options).await.err().unwrap();
        assert!(error.contains("by HASHEDPASSWORD") && error.contains("by COOKIE"));
    }
}
