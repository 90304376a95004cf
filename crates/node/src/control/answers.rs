//! Validates and routes the requests to the control port.

use std::convert::Infallible;
use std::net::IpAddr;

use bytes::Bytes;
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::header::HeaderName;
use hyper::http::request::Parts;
use hyper::{Method, Request, Response, StatusCode, header};
use serde_json::{Value, json};

use super::slots::StreamingFlag;
use super::{metrics, topology, watching};
use crate::error::Stopped;
use crate::node::{ConnectionInfo, Node, Status};

/// The type of a response body.
pub(super) type Body = UnsyncBoxBody<Bytes, Infallible>;

const INDEX: &str = "A peerglass node.\n\n\
    /status     the node's status, as JSON\n\
    /metrics    counts for Prometheus\n\
    /topology   routing table and connections, as node-link JSON\n\
    /records    every record from now on, as JSON Lines; ?capture=operations, summary or full, \
    &filter=FILTER\n\
    /replay     the same as the live rows of a replay, with the same options\n\n\
    Look at it with: peerglass inspect --live ADDRESS\n";

/// Answers one request.
pub(super) async fn answer(
    request: Request<Incoming>,
    node: Node,
    is_streaming: StreamingFlag,
) -> Result<Response<Body>, Infallible> {
    // No endpoint reads the request body.
    let (request, _) = request.into_parts();
    Ok(match check(&request) {
        Ok(()) => route(&request, &node, is_streaming)
            .await
            .unwrap_or_else(|Stopped| {
                error_response(StatusCode::SERVICE_UNAVAILABLE, &Stopped.to_string())
            }),
        Err((status, why)) => error_response(status, why),
    })
}

async fn route(
    request: &Parts,
    node: &Node,
    is_streaming: StreamingFlag,
) -> Result<Response<Body>, Stopped> {
    Ok(match request.uri.path() {
        "/" => ok_response("text/plain; charset=utf-8", INDEX),
        "/status" => ok_response(
            "application/json",
            status(&node.status().await?).to_string(),
        ),
        "/metrics" => ok_response(
            metrics::CONTENT_TYPE,
            metrics::render(&node.status().await?),
        ),
        "/topology" => ok_response(
            "application/json",
            topology::node_link_graph(&node.status().await?, &node.contacts().await?).to_string(),
        ),
        path @ ("/records" | "/replay") => {
            match watching::StreamQuery::from_query(request.uri.query().unwrap_or_default()) {
                Ok(query) => watching::stream(node, query, path == "/replay", is_streaming).await?,
                Err(why) => error_response(StatusCode::BAD_REQUEST, &why),
            }
        }
        _ => error_response(StatusCode::NOT_FOUND, "unknown path: / lists the endpoints"),
    })
}

/// Rejects methods other than GET and HEAD, and requests that may come from a web page.
fn check(request: &Parts) -> Result<(), (StatusCode, &'static str)> {
    if request.method != Method::GET && request.method != Method::HEAD {
        return Err((
            StatusCode::METHOD_NOT_ALLOWED,
            "this port is read-only: use GET",
        ));
    }
    let header = |name: HeaderName| {
        request
            .headers
            .get(name)
            .map(|value| value.to_str().unwrap_or_default())
    };
    let host = header(header::HOST)
        .or_else(|| request.uri.authority().map(|authority| authority.as_str()));
    if !host.is_some_and(is_address) {
        return Err((
            StatusCode::FORBIDDEN,
            "the host must be an address or localhost: this port is not for pages in browsers",
        ));
    }
    if is_cross_origin(&header, host) {
        return Err((
            StatusCode::FORBIDDEN,
            "this port is not for pages in browsers",
        ));
    }
    Ok(())
}

/// Returns whether a browser sent the request for a page of another origin. Image and script
/// requests have no `Origin` header, so `Sec-Fetch-Site` (Fetch Metadata) and `Referer` are checked
/// too.
fn is_cross_origin<'a>(
    header: &impl Fn(HeaderName) -> Option<&'a str>,
    host: Option<&str>,
) -> bool {
    let own = |address: &str| {
        let address = address.strip_prefix("http://").unwrap_or_default();
        address.split('/').next() == host
    };
    let is_own_site = |site: &str| matches!(site, "none" | "same-origin");
    header(header::ORIGIN).is_some_and(|origin| !own(origin))
        || header(header::REFERER).is_some_and(|page| !own(page))
        || header(HeaderName::from_static("sec-fetch-site")).is_some_and(|site| !is_own_site(site))
}

/// Returns whether `host` is an IP address or `localhost`, with an optional port.
fn is_address(host: &str) -> bool {
    let without_port = match host.strip_prefix('[') {
        Some(rest) => rest.split(']').next().unwrap_or_default(),
        None => host.rsplit_once(':').map_or(host, |(host, _)| host),
    };
    without_port == "localhost" || without_port.parse::<IpAddr>().is_ok()
}

pub(super) fn ok_response(kind: &'static str, text: impl Into<Bytes>) -> Response<Body> {
    response_with(StatusCode::OK, kind, Full::new(text.into()).boxed_unsync())
}

pub(super) fn error_response(status: StatusCode, why: &str) -> Response<Body> {
    response_with(
        status,
        "text/plain; charset=utf-8",
        Full::new(Bytes::from(format!("{why}\n"))).boxed_unsync(),
    )
}

pub(super) fn response_with(status: StatusCode, kind: &'static str, body: Body) -> Response<Body> {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    for (name, value) in [
        (header::CONTENT_TYPE, kind),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::CACHE_CONTROL, "no-store"),
    ] {
        response
            .headers_mut()
            .insert(name, header::HeaderValue::from_static(value));
    }
    response
}

fn status(status: &Status) -> Value {
    let connection = |connection: &ConnectionInfo| {
        let ConnectionInfo {
            address,
            dialled,
            for_the_last,
        } = connection;
        json!({ "address": address.to_string(), "dialled": dialled, "seconds": for_the_last.as_secs_f64() })
    };
    let peers = status
        .peers
        .iter()
        .map(|(id, connections)| json!({ "peer": id.to_string(), "connections": connections.iter().map(connection).collect::<Vec<_>>() }));
    let texts = |addresses: &[libp2p::Multiaddr]| {
        addresses
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
    };
    let all = status.totals.all();
    let recording = &status.recording;
    json!({
        "program": "peerglass",
        "version": env!("CARGO_PKG_VERSION"),
        "peer": status.id.to_string(),
        "network": status.network.to_string(),
        "mode": if status.mode == peerglass_kad::Mode::Server { "server" } else { "client" },
        "running_for_seconds": status.running_for.as_secs_f64(),
        "listening_on": texts(&status.addresses),
        "reachable_at": texts(&status.reachable_at),
        "connected": peers.collect::<Vec<_>>(),
        "contacts": status.contacts,
        "known_peers": status.known_peers,
        "messages": { "sent": all.sent, "received": all.delivered, "dropped": all.dropped, "bytes_sent": all.bytes_sent, "bytes_received": all.bytes_delivered },
        "records": { "made": recording.records, "watchers": recording.watchers, "lost_to_watchers": recording.lost_to_watchers, "error": recording.error },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn asked(host: &str, origin: Option<&str>, method: Method) -> u16 {
        let from = origin.map(|origin| ("origin", origin));
        asked_from(host, from, method)
    }

    fn asked_from(host: &str, from: Option<(&str, &str)>, method: Method) -> u16 {
        let mut request = Request::builder()
            .uri("/status")
            .method(method)
            .header("host", host);
        if let Some((header, from)) = from {
            request = request.header(header, from);
        }
        check(&request.body(()).unwrap().into_parts().0)
            .map_or_else(|(status, _)| status.as_u16(), |()| 200)
    }

    #[test]
    fn requests_from_web_pages_are_rejected() {
        for host in ["127.0.0.1:4180", "[::1]:4180", "localhost", "192.0.2.7"] {
            assert_eq!(asked(host, None, Method::GET), 200, "{host}");
        }
        for host in [
            "evil.example:4180",
            "127.0.0.1.evil.example",
            "",
            "[evil]:1",
            "localhost.evil.example",
        ] {
            assert_eq!(asked(host, None, Method::GET), 403, "{host}");
        }
        assert_eq!(
            asked("127.0.0.1:4180", Some("http://127.0.0.1:4180"), Method::GET),
            200
        );
        for origin in ["http://evil.example", "null", "https://127.0.0.1:4180"] {
            assert_eq!(
                asked("127.0.0.1:4180", Some(origin), Method::GET),
                403,
                "{origin}"
            );
        }
        assert_eq!(asked("127.0.0.1", None, Method::POST), 405);
    }

    #[test]
    fn cross_origin_image_and_script_requests_are_rejected() {
        for (header, from, status) in [
            ("sec-fetch-site", "cross-site", 403),
            ("sec-fetch-site", "same-site", 403),
            ("sec-fetch-site", "same-origin", 200),
            ("sec-fetch-site", "none", 200),
            ("referer", "http://evil.example/127.0.0.1:4180", 403),
            ("referer", "http://127.0.0.1:4180/topology", 200),
        ] {
            let got = asked_from("127.0.0.1:4180", Some((header, from)), Method::GET);
            assert_eq!(got, status, "{header}: {from}");
        }
    }
}
