//! Builds the responses of a link.

use std::io;

use bytes::Bytes;
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full};
use hyper::StatusCode;
use hyper::header::{self, HeaderName, HeaderValue};

pub(super) type Response = hyper::Response<UnsyncBoxBody<Bytes, io::Error>>;

/// The content security policy: a page runs and loads nothing, and cannot be embedded in a frame.
pub(super) const POLICY: &str =
    "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'";

/// Headers that keep shared content from running in the link's origin, and other sites from
/// learning the token.
const PROTECTION: [(HeaderName, &str); 4] = [
    (header::CACHE_CONTROL, "no-store"),
    (header::REFERRER_POLICY, "no-referrer"),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (header::CONTENT_SECURITY_POLICY, POLICY),
];

/// Adds the protective headers that `response` has not set itself.
pub(super) fn protect(response: &mut Response) {
    for (name, value) in PROTECTION {
        let header = response.headers_mut().entry(name);
        header.or_insert(HeaderValue::from_static(value));
    }
}

pub(super) fn html(status: StatusCode, page: String) -> Response {
    let mut response = empty(status);
    set(
        &mut response,
        header::CONTENT_TYPE,
        "text/html; charset=utf-8",
    );
    let page = Full::from(page).map_err(|never| match never {});
    *response.body_mut() = page.boxed_unsync();
    response
}

/// Refuses a method that is not among the `allowed` ones.
pub(super) fn not_allowed(allowed: &str) -> Response {
    let mut response = empty(StatusCode::METHOD_NOT_ALLOWED);
    set(&mut response, header::ALLOW, allowed);
    response
}

pub(super) fn empty(status: StatusCode) -> Response {
    let mut response = Response::default();
    *response.status_mut() = status;
    response
}

/// Sets a header. No value used here has a control character, so each is valid.
pub(super) fn set(response: &mut Response, name: HeaderName, value: impl ToString) {
    // The conversion from a string rejects the UTF-8 of a file name.
    if let Ok(value) = HeaderValue::from_bytes(value.to_string().as_bytes()) {
        response.headers_mut().insert(name, value);
    }
}
