//! A minimal UPnP Internet Gateway Device (IGD) client for port forwarding.
//!
//! ```text
//!   SSDP search ──▶ "see http://192.168.1.1:5000/igd.xml" ──▶ <controlURL> ──▶ SOAP actions
//! ```
//!
//! Sources: UPnP Device Architecture 1.1, sections 1.3 (search) and 3 (control); WANIPConnection:1,
//! section 2.4 (the actions and their errors). Only a few XML elements matter, and they are found
//! by name. A device that answers a search can direct us only to its own IP address.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use hyper::Uri;
use thiserror::Error;
use tokio::net::UdpSocket;

use crate::http::{HttpError, Server};

/// The SSDP multicast address (UPnP Device Architecture, section 1.3.2).
const SSDP_GROUP: (Ipv4Addr, u16) = (Ipv4Addr::new(239, 255, 255, 250), 1900);
/// The device types to search for.
const TARGETS: [&str; 2] = [
    "urn:schemas-upnp-org:device:InternetGatewayDevice:1",
    "urn:schemas-upnp-org:device:InternetGatewayDevice:2",
];
/// The services that forward ports.
const SERVICES: [&str; 3] = [
    "urn:schemas-upnp-org:service:WANIPConnection:1",
    "urn:schemas-upnp-org:service:WANIPConnection:2",
    "urn:schemas-upnp-org:service:WANPPPConnection:1",
];

/// The description that distinguishes our mappings from those of other programs.
const DESCRIPTION: &str = "peerglass";
/// The maximum number of entries read from a router's table.
const MAX_MAPPINGS: usize = 256;

/// An error from a UPnP request.
#[derive(Debug, Error)]
pub(crate) enum IgdError {
    /// The network failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The HTTP request failed.
    #[error(transparent)]
    Http(#[from] HttpError),
    /// The router returned a UPnP error.
    #[error("{why}, error {code}")]
    Refused { code: u16, why: String },
    /// The response could not be parsed.
    #[error("the router's UPnP response is malformed")]
    Malformed,
}

/// A router that forwards ports.
#[derive(Clone, Debug)]
pub(crate) struct Router {
    /// The router's LAN address.
    pub(crate) ip: IpAddr,
    server: Server,
    /// The path on `server` to which SOAP calls are posted.
    control: String,
    /// The type of its port forwarding service: one of `SERVICES`.
    service: &'static str,
}

/// A port that a router forwards.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Mapping {
    /// `TCP` or `UDP`.
    pub(crate) protocol: &'static str,
    /// The router's external port.
    pub(crate) port: u16,
    pub(crate) internal: SocketAddr,
}

impl Mapping {
    /// Parses an entry of a router's table, if Peerglass made it.
    fn of_peerglass(entry: &str) -> Option<Self> {
        let field = |name| element(entry, name);
        let protocol = field("NewProtocol")?;
        let ip: IpAddr = field("NewInternalClient")?.parse().ok()?;
        let mapping = Self {
            protocol: ["TCP", "UDP"]
                .into_iter()
                .find(|known| *known == protocol)?,
            port: field("NewExternalPort")?.parse().ok()?,
            internal: (ip, field("NewInternalPort")?.parse().ok()?).into(),
        };
        (field("NewPortMappingDescription")? == DESCRIPTION).then_some(mapping)
    }
}

impl Router {
    /// Returns the first router that answers a search from `ours`, one of this machine's addresses.
    /// Never returns if there is none.
    pub(crate) async fn find(ours: Ipv4Addr) -> Result<Self, IgdError> {
        let socket = UdpSocket::bind((ours, 0)).await?;
        for target in TARGETS {
            let (ip, port) = SSDP_GROUP;
            let search = format!(
                "M-SEARCH * HTTP/1.1\r\nHOST: {ip}:{port}\r\nMAN: \"ssdp:discover\"\r\nMX: 2\r\nST: \
                 {target}\r\n\r\n"
            );
            socket.send_to(search.as_bytes(), SSDP_GROUP).await?;
        }
        let mut buffer = [0; 2048];
        loop {
            let (length, from) = socket.recv_from(&mut buffer).await?;
            let answer = String::from_utf8_lossy(&buffer[..length]).into_owned();
            // Printers and televisions answer too.
            if let Some(url) = location(&answer)
                && let Ok(router) = Self::at(url, from.ip()).await
            {
                return Ok(router);
            }
        }
    }

    /// Reads the description of the router at `ip` from `url`.
    pub(crate) async fn at(url: &str, ip: IpAddr) -> Result<Self, IgdError> {
        let (server, path) = endpoint(url, ip).ok_or(IgdError::Malformed)?;
        let description = Server::at(&server)?.get(&path).await?.whole().await?;
        let description = String::from_utf8_lossy(&description);
        let (service, control) = forwarding_service(&description).ok_or(IgdError::Malformed)?;
        let base = element(&description, "URLBase").unwrap_or(&server);
        let control = match control.starts_with("http://") {
            true => control.to_owned(),
            false => format!(
                "{}/{}",
                base.trim_end_matches('/'),
                control.trim_start_matches('/')
            ),
        };
        let (server, control) = endpoint(&control, ip).ok_or(IgdError::Malformed)?;
        Ok(Self {
            ip,
            server: Server::at(&server)?,
            control,
            service,
        })
    }

    /// Returns the router's external IP address.
    pub(crate) async fn external_ip(&self) -> Result<IpAddr, IgdError> {
        let answer = self.soap_call("GetExternalIPAddress", "").await?;
        let address = element(&answer, "NewExternalIPAddress").map(str::parse);
        address.and_then(Result::ok).ok_or(IgdError::Malformed)
    }

    /// Maps the external `port` to `internal` for `seconds`; 0 means permanently.
    pub(crate) async fn add_mapping(
        &self,
        protocol: &str,
        port: u16,
        internal: SocketAddr,
        seconds: u64,
    ) -> Result<(), IgdError> {
        let ip = internal.ip();
        let inner = internal.port();
        let body = format!(
            "<NewRemoteHost></NewRemoteHost><NewExternalPort>{port}</NewExternalPort>\
             <NewProtocol>{protocol}</NewProtocol><NewInternalPort>{inner}</NewInternalPort>\
             <NewInternalClient>{ip}</NewInternalClient><NewEnabled>1</NewEnabled>\
             <NewPortMappingDescription>{DESCRIPTION}</NewPortMappingDescription>\
             <NewLeaseDuration>{seconds}</NewLeaseDuration>"
        );
        self.soap_call("AddPortMapping", &body).await.map(drop)
    }

    /// Removes the mapping of the external `port`.
    pub(crate) async fn delete_mapping(&self, protocol: &str, port: u16) -> Result<(), IgdError> {
        let body = format!(
            "<NewRemoteHost></NewRemoteHost><NewExternalPort>{port}</NewExternalPort>\
             <NewProtocol>{protocol}</NewProtocol>"
        );
        self.soap_call("DeletePortMapping", &body).await.map(drop)
    }

    /// Returns the mappings that Peerglass made, on any machine, as far as the router lists them.
    pub(crate) async fn mappings(&self) -> Vec<Mapping> {
        let mut found = Vec::new();
        for index in 0..MAX_MAPPINGS {
            let body = format!("<NewPortMappingIndex>{index}</NewPortMappingIndex>");
            match self.soap_call("GetGenericPortMappingEntry", &body).await {
                Ok(entry) if element(&entry, "NewExternalPort").is_some() => {
                    found.extend(Mapping::of_peerglass(&entry));
                }
                // The end of the table is an error (713).
                _ => break,
            }
        }
        found
    }

    async fn soap_call(&self, action: &str, arguments: &str) -> Result<String, IgdError> {
        let service = self.service;
        let body = format!(
            "<?xml version=\"1.0\"?>\r\n<s:Envelope \
             xmlns:s=\"http://schemas.xmlsoap.org/soap/envelope/\" \
             s:encodingStyle=\"http://schemas.xmlsoap.org/soap/encoding/\"><s:Body><u:{action} \
             xmlns:u=\"{service}\">{arguments}</u:{action}></s:Body></s:Envelope>"
        );
        let name = format!("\"{service}#{action}\"");
        let answer = self.server.post_xml(&self.control, &name, body).await?;
        let answer = String::from_utf8_lossy(&answer).into_owned();
        if answer.contains(&format!("{action}Response")) {
            return Ok(answer);
        }
        let code = element(&answer, "errorCode").and_then(|code| code.parse().ok());
        let why = element(&answer, "errorDescription").unwrap_or("it gives no reason");
        Err(code.map_or(IgdError::Malformed, |code| IgdError::Refused {
            code,
            why: why.to_owned(),
        }))
    }
}

/// Returns the `LOCATION` header of a search response.
fn location(answer: &str) -> Option<&str> {
    let mut headers = answer.lines().filter_map(|line| line.split_once(':'));
    let found = headers.find(|(name, _)| name.trim().eq_ignore_ascii_case("location"));
    found.map(|(_, url)| url.trim())
}

/// Splits `url` into server and path, if its host is `ip`.
fn endpoint(url: &str, ip: IpAddr) -> Option<(String, String)> {
    let uri: Uri = url.parse().ok()?;
    let is_on_router = uri.host()?.parse() == Ok(ip) && uri.scheme_str() == Some("http");
    let path = uri.path_and_query().map_or("/", |path| path.as_str());
    let server = format!("http://{ip}:{}", uri.port_u16().unwrap_or(80));
    is_on_router.then(|| (server, path.to_owned()))
}

/// Returns a device's port forwarding service and its control URL.
fn forwarding_service(device: &str) -> Option<(&'static str, &str)> {
    device.split("<service>").skip(1).find_map(|service| {
        let kind = element(service, "serviceType")?;
        let known = SERVICES.iter().find(|known| **known == kind)?;
        Some((*known, element(service, "controlURL")?))
    })
}

/// Returns the text of the first element with this name.
fn element<'a>(document: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = document.split_once(&format!("<{name}"))?;
    let (attributes, rest) = rest.split_once('>')?;
    let is_exact_name = attributes.is_empty() || attributes.starts_with(char::is_whitespace);
    let (text, _) = rest.split_once(&format!("</{name}"))?;
    is_exact_name.then(|| text.trim())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn discovery_accepts_only_a_url_on_the_responding_host() {
        let answer =
            "HTTP/1.1 200 OK\r\nlocation:http://10.0.0.1:5000/igd.xml?a=b\r\nST: x\r\n\r\n";
        let ip = IpAddr::from([10, 0, 0, 1]);
        let found = endpoint(location(answer).unwrap(), ip);
        let server = "http://10.0.0.1:5000";
        let path = "/igd.xml?a=b";
        assert_eq!(found, Some((server.to_owned(), path.to_owned())));
        for elsewhere in [
            "http://10.0.0.2/igd.xml",
            "http://router/igd.xml",
            "https://10.0.0.1/",
            "ftp:",
        ] {
            assert_eq!(endpoint(elsewhere, ip), None, "{elsewhere}");
        }
    }

    #[test]
    fn the_service_that_forwards_is_found_among_others() {
        let service = |kind: &str, control: &str| {
            format!(
                "<service>\n<serviceType>{kind}</serviceType>\n<controlURL> {control} </controlURL>\
                 </service>"
            )
        };
        let other = service("urn:schemas-upnp-org:service:Layer3Forwarding:1", "/no");
        let device = format!("<root>{other}{}</root>", service(SERVICES[1], "/yes"));
        assert_eq!(forwarding_service(&device), Some((SERVICES[1], "/yes")));
        assert_eq!(forwarding_service(&other), None);
        assert_eq!(forwarding_service("<service><serviceType"), None);
    }
}
