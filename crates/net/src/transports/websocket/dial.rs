//! Outbound connections: through an HTTP proxy if one is configured, and with TLS for `wss://`.

use std::sync::Arc;
use std::{fmt, io};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use peerglass_core::internal::redact::{self, split_host};
use percent_encoding::percent_decode_str;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, RootCertStore};
use thiserror::Error;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::http::Uri;
use tokio_tungstenite::{MaybeTlsStream, WebSocketStream, client_async_with_config, tungstenite};

use super::covert::CovertError;
use super::link::limits;
use crate::failure::DialFailure;
use crate::transport::Address;
use crate::transports::tcp::Tcp;

/// Maximum size of a proxy's response header, in bytes.
const MAX_RESPONSE_HEAD: usize = 8 << 10;

/// An invalid proxy address.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error(
    "invalid proxy {shown:?}: {problem}. Use the form `http://proxy.example:3128` or \
     `http://name:password@proxy.example:3128`"
)]
pub struct ProxyError {
    /// The address without its credentials.
    shown: String,
    problem: &'static str,
}

/// The reason why a dial failed.
#[derive(Debug, Error)]
pub(super) enum DialError {
    #[error("cannot connect to the proxy {0}: {1}")]
    ProxyUnreachable(String, io::Error),
    #[error(
        "the proxy {0} responded \"{1}\": check the login in `http://name:password@{0}`. Only \
         Basic authentication is supported"
    )]
    ProxyAuthentication(String, String),
    #[error("the proxy {0} responded \"{1}\"")]
    ProxyRefused(String, String),
    #[error("cannot connect: {0}")]
    Connect(io::Error),
    #[error("TLS failed: {0}")]
    Tls(String),
    #[error("the WebSocket handshake failed: {0}")]
    Handshake(String),
    #[error("timed out after {0} s")]
    Timeout(u64),
    #[error("this peer has `max_peers` connections already: raise that limit")]
    Limit,
    #[error("the listener responded 503: it is at its `max_peers`, or down behind its proxy")]
    Full,
    #[error(
        "the site responded {0}: its listener is down, or the access line is expired, revoked or \
         used by another peer. If this lasts, ask the operator for a new line"
    )]
    Refused(u16),
    #[error("the listener did not prove the key in the access line, or closed the connection")]
    Noise,
    #[error(
        "this transport has no access line for it: connect with the line, and pass \
         `Covert::of(file)` to a `WebSocket` that is created in code"
    )]
    NoLine,
    #[error("a covert listener or chat dials no plain address: give that peer an access line")]
    Hidden,
    #[error("a name in `.onion` is not sent to a resolver: use the transport `tor`")]
    Onion,
    #[error(transparent)]
    Covert(#[from] CovertError),
}

impl DialError {
    /// Returns whether every other address would fail in the same way.
    pub(super) fn affects_all(&self) -> bool {
        matches!(
            self,
            Self::ProxyUnreachable(..) | Self::ProxyAuthentication(..)
        )
    }

    pub(super) fn at(&self, address: &Address) -> DialFailure {
        let cause = match self {
            Self::ProxyUnreachable(..) => "proxy_unreachable",
            Self::ProxyAuthentication(..) => "proxy_authentication",
            Self::ProxyRefused(..) => "proxy_refused",
            Self::Connect(_) | Self::Onion => "connect",
            Self::Tls(_) => "tls",
            Self::Handshake(_) | Self::Full | Self::Noise => "handshake",
            Self::Refused(_) | Self::NoLine | Self::Hidden | Self::Covert(_) => "access",
            Self::Timeout(_) => "timeout",
            Self::Limit => "max_peers",
        };
        DialFailure::new(Arc::clone(address), cause, self.to_string())
    }
}

impl From<tungstenite::Error> for DialError {
    fn from(error: tungstenite::Error) -> Self {
        let is_tls = |error: &io::Error| error.get_ref().is_some_and(|it| it.is::<rustls::Error>());
        match error {
            tungstenite::Error::Tls(error) => Self::Tls(error.to_string()),
            tungstenite::Error::Io(error) if is_tls(&error) => Self::Tls(error.to_string()),
            tungstenite::Error::Http(answer) if answer.status() == 503 => Self::Full,
            error => Self::Handshake(error.to_string()),
        }
    }
}

struct Proxy {
    /// Host and port.
    authority: String,
    /// `name:password`, with percent escapes decoded.
    login: Option<Vec<u8>>,
}

// The login is not shown.
impl fmt::Debug for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Proxy({})", self.authority)
    }
}

/// A dialler of outbound connections, with an optional proxy.
#[derive(Clone, Debug, Default)]
pub(super) struct Dialler {
    proxy: Option<Arc<Proxy>>,
}

impl Dialler {
    pub(super) fn set_proxy(&mut self, text: &str) -> Result<(), ProxyError> {
        let invalid = |problem| ProxyError {
            shown: redact::address(text),
            problem,
        };
        let rest = without_http(text).ok_or_else(|| {
            invalid(if text.contains(":/") {
                "schemes other than http, such as https and socks5, are not supported"
            } else {
                "it must not contain a path"
            })
        })?;
        let (login, authority) = match rest.rsplit_once('@') {
            Some((login, authority)) => (Some(decode_login(login)), authority),
            None => (None, rest),
        };
        check_authority(authority).map_err(invalid)?;
        let authority = authority.to_owned();
        self.proxy = Some(Arc::new(Proxy { authority, login }));
        Ok(())
    }

    /// Dials an address like `wss://alice.example/path`.
    pub(super) async fn connect(
        &self,
        address: &str,
    ) -> Result<WebSocketStream<MaybeTlsStream<Tcp>>, DialError> {
        let request = address.into_client_request()?;
        let stream = self.open(request.uri()).await?;
        let link = client_async_with_config(request, stream, Some(limits()));
        Ok(link.await?.0)
    }

    /// Connects to the host of `uri`, with TLS for `wss://`.
    pub(super) async fn open(&self, uri: &Uri) -> Result<MaybeTlsStream<Tcp>, DialError> {
        let is_tls = uri.scheme_str() == Some("wss");
        let host = uri.host().unwrap_or_default();
        let port = uri.port_u16().unwrap_or(if is_tls { 443 } else { 80 });
        let authority = format!("{host}:{port}");
        let stream = match &self.proxy {
            Some(proxy) => proxy.connect(&authority).await?,
            // Onion names must not reach a DNS resolver (RFC 7686).
            None if is_onion(host) => return Err(DialError::Onion),
            None => TcpStream::connect(&authority)
                .await
                .map_err(DialError::Connect)?,
        };
        let stream = Tcp::new(stream);
        if !is_tls {
            return Ok(MaybeTlsStream::Plain(stream));
        }
        let config = tls().map_err(|why| DialError::Tls(why.to_string()))?;
        let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned());
        let name = name.map_err(|why| DialError::Tls(why.to_string()))?;
        let stream = TlsConnector::from(config).connect(name, stream).await;
        let stream = stream.map_err(tungstenite::Error::Io)?;
        Ok(MaybeTlsStream::Rustls(stream))
    }
}

fn is_onion(host: &str) -> bool {
    let domain = host.trim_end_matches('.').rsplit('.').next();
    domain.is_some_and(|domain| domain.eq_ignore_ascii_case("onion"))
}

/// Returns the login, host and port of a URL whose scheme is `http` or absent. Another scheme must
/// not pass as a part of the login, which is sent unencrypted.
fn without_http(url: &str) -> Option<&str> {
    let url = url.trim_end_matches('/');
    match url.split_once("://") {
        Some((scheme, rest)) if scheme.eq_ignore_ascii_case("http") => {
            let second = rest.split_once("://").map(|(scheme, _)| scheme);
            second.is_none_or(|text| text.contains(':')).then_some(rest)
        }
        _ => (!url.contains('/')).then_some(url),
    }
}

/// Checks that `authority` is `host:port`. Dial errors quote it, so it must contain nothing else.
fn check_authority(authority: &str) -> Result<(), &'static str> {
    let (host, rest) = split_host(authority);
    let port = rest.strip_prefix(':').ok_or("the port is missing")?;
    if authority.contains(|c: char| c == '/' || c.is_whitespace() || c.is_control()) {
        Err("it must not contain a path, spaces or control characters")
    } else if host.is_empty() {
        Err("the host is missing")
    } else if port.contains(':') {
        Err("a login must come before the host and end with `@`")
    } else if port.parse::<u16>().is_err() {
        Err("the port must be a number up to 65535")
    } else {
        Ok(())
    }
}

/// Decodes the user information of a URL (RFC 3986, 3.2.1) for Basic authentication (RFC 7617).
fn decode_login(login: &str) -> Vec<u8> {
    let colon = (!login.contains(':')).then_some(b':');
    percent_decode_str(login).chain(colon).collect()
}

/// Returns a TLS configuration that trusts this machine's root certificates.
fn tls() -> Result<Arc<ClientConfig>, io::Error> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    if roots.is_empty() {
        let why = "no trusted root certificates found: install the package ca-certificates";
        return Err(io::Error::other(why));
    }
    let provider = Arc::new(aws_lc_rs::default_provider());
    let config =
        ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let config = config.map_err(io::Error::other)?;
    let config = config.with_root_certificates(roots).with_no_client_auth();
    Ok(Arc::new(config))
}

impl Proxy {
    /// Opens a tunnel through the proxy to `authority`, which is `host:port`.
    async fn connect(&self, authority: &str) -> Result<TcpStream, DialError> {
        let proxy = self.authority.clone();
        let (stream, status) = match self.send_connect(authority).await {
            Ok(answered) => answered,
            Err(why) => return Err(DialError::ProxyUnreachable(proxy, why)),
        };
        match status.split(' ').nth(1) {
            Some(code) if code.starts_with('2') => Ok(stream),
            Some("407") => Err(DialError::ProxyAuthentication(proxy, status)),
            _ => Err(DialError::ProxyRefused(proxy, status)),
        }
    }

    /// Sends `CONNECT`, and returns the stream and the status line of the answer.
    async fn send_connect(&self, authority: &str) -> io::Result<(TcpStream, String)> {
        let mut stream = TcpStream::connect(&self.authority).await?;
        let mut request = format!("CONNECT {authority} HTTP/1.1\r\nHost: {authority}\r\n");
        if let Some(login) = &self.login {
            let login = STANDARD.encode(login);
            request.push_str(&format!("Proxy-Authorization: Basic {login}\r\n"));
        }
        request.push_str("\r\n");
        stream.write_all(request.as_bytes()).await?;
        let mut answer = Vec::new();
        // Read byte by byte, because the bytes after the header belong to the tunnel.
        while !answer.ends_with(b"\r\n\r\n") {
            if answer.len() >= MAX_RESPONSE_HEAD {
                return Err(io::Error::other("its response header is too long"));
            }
            answer.push(stream.read_u8().await?);
        }
        let line = answer.split(|byte| *byte == b'\r').next();
        let line = String::from_utf8_lossy(line.unwrap_or_default());
        Ok((stream, line.into_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proxies_are_read_with_and_without_a_login() {
        let mut dialler = Dialler::default();
        dialler
            .set_proxy("http://al:p@ss@proxy.example:3128/")
            .unwrap();
        let proxy = dialler.proxy.clone().unwrap();
        assert_eq!(proxy.authority, "proxy.example:3128");
        assert_eq!(proxy.login.as_deref(), Some(&b"al:p@ss"[..]));
        for wrong in ["proxy.example", "http://:80", "a b:80", "a:80\r\nX: 1:80"] {
            let error = dialler.set_proxy(wrong).unwrap_err();
            assert!(error.to_string().contains("Use the form"), "{error}");
        }
    }

    #[test]
    fn an_error_names_the_part_that_is_wrong() {
        for (wrong, problem) in [
            ("http://proxy:99999", "the port must be"),
            ("proxy:x", "the port must be"),
            ("http://proxy", "the port is missing"),
            ("http://:80", "the host is missing"),
            ("proxy:80/pac", "a path"),
            ("socks5://proxy:1", "schemes other than http"),
        ] {
            let error = Dialler::default().set_proxy(wrong).unwrap_err().to_string();
            assert!(error.contains(problem), "{error}");
            assert_eq!(
                error.contains("schemes"),
                wrong.starts_with("socks5"),
                "{error}"
            );
        }
    }

    #[test]
    fn a_login_after_the_port_is_refused_and_not_shown() {
        for password in ["secret", "4711", "4711@4711"] {
            let error = Dialler::default().set_proxy(&format!("proxy:3128:mia:{password}"));
            let error = error.unwrap_err();
            let shown = format!("{error} {error:?}");
            assert!(
                !shown.contains("secret") && !shown.contains("4711"),
                "{shown}"
            );
        }
    }

    #[tokio::test]
    async fn an_onion_name_is_not_resolved() {
        for url in ["ws://abc.onion", "wss://abc.ONION.:8443/path"] {
            let opened = Dialler::default().open(&url.parse().unwrap()).await;
            std::assert_matches!(opened, Err(DialError::Onion), "{url}");
        }
    }

    #[test]
    fn the_host_may_be_an_ipv6_address() {
        for authority in ["[::1]:3128", "::1:3128", "[fe80::1%2]:3128"] {
            let mut dialler = Dialler::default();
            dialler.set_proxy(authority).unwrap();
            assert_eq!(dialler.proxy.unwrap().authority, authority);
        }
    }

    #[test]
    fn a_login_is_decoded_as_curl_does() {
        for (written, sent) in [
            ("mia:p%40ss%2Fword", "mia:p@ss/word"),
            ("office%5Cmia:100%", "office\\mia:100%"),
            ("mia", "mia:"),
        ] {
            assert_eq!(decode_login(written), sent.as_bytes());
        }
    }

    #[test]
    fn a_password_is_never_shown() {
        let mut dialler = Dialler::default();
        for wrong in ["http://mia:secret@proxy", "mia:secret://@proxy"] {
            let error = dialler.set_proxy(wrong).unwrap_err().to_string();
            assert!(
                error.contains("***@proxy") && !error.contains("secret"),
                "{error}"
            );
        }
        dialler.set_proxy("http://mia:secret@proxy:1").unwrap();
        assert_eq!(format!("{:?}", dialler.proxy), "Some(Proxy(proxy:1))");
    }

    #[test]
    fn only_http_is_a_scheme_and_none_becomes_a_part_of_the_login() {
        for start in [
            "https://",
            "socks5://",
            " http://",
            "https:/",
            "http://https://",
        ] {
            let mut dialler = Dialler::default();
            let error = dialler.set_proxy(&format!("{start}mia:secret@proxy:1"));
            assert!(!error.unwrap_err().to_string().contains("secret"));
            assert!(dialler.proxy.is_none(), "{start}");
        }
        for start in ["http://", "HTTP://", ""] {
            let mut dialler = Dialler::default();
            dialler
                .set_proxy(&format!("{start}mia:secret@proxy:1/"))
                .unwrap();
            let login = dialler.proxy.unwrap().login.clone();
            assert_eq!(login.unwrap(), b"mia:secret");
        }
    }
}
