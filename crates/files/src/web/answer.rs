//! Answers one request to the link of a share.
//!
//! | request | response |
//! |---|---|
//! | `/TOKEN/FOLDER…`, with `?from=N` for later pages | the folder's page |
//! | `/TOKEN/FOLDER…?zip` | the folder as a ZIP |
//! | `/TOKEN/FOLDER…/FILE` | the file, or one range of it (RFC 9110, section 14) |

use std::io::Write;
use std::net::IpAddr;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::http::request::Parts;
use hyper::{Method, Request, StatusCode, header};
use peerglass_core::plain::one_line;
use peerglass_node::blocking;
use peerglass_store::export::{ExportError, cat_range};

use super::download::{Download, Refusal};
use super::page::{encoded, listing, notice};
use super::response::{POLICY, Response, empty, html, not_allowed, set};
use super::server::{Answer, Handler};
use super::tree::{Blocks, Entry, Folder, Found};
use super::{Site, zip};
use crate::transfers::browsers::Piece;

/// A request's maximum wait for shares that are still being hashed.
const IMPORT_WAIT: Duration = Duration::from_secs(3);
const UNREADABLE: &str = "This was changed or removed after it was shared. Ask for a new link.";

impl Handler for Site {
    async fn answer(
        self: &Arc<Self>,
        browser: IpAddr,
        segments: Vec<String>,
        request: Request<Incoming>,
    ) -> Answer {
        let authorized = AuthorizedRequest {
            site: self,
            browser,
            segments,
            request: &request.into_parts().0,
        };
        authorized.answer().await.unwrap_or_else(|why| {
            let reporter = &self.service.reporter;
            reporter.warn(format_args!(
                "a browser's request failed: {}",
                one_line(why)
            ));
            refuse(StatusCode::INTERNAL_SERVER_ERROR, UNREADABLE)
        })
    }
}

/// A request that has a valid token.
struct AuthorizedRequest<'a> {
    site: &'a Arc<Site>,
    browser: IpAddr,
    /// The decoded segments of the URL's path after the token.
    segments: Vec<String>,
    request: &'a Parts,
}

impl AuthorizedRequest<'_> {
    async fn answer(&self) -> Result<Answer, ExportError> {
        if ![Method::GET, Method::HEAD].contains(&self.request.method) {
            return Ok((not_allowed("GET, HEAD"), None));
        }
        let Site { service, code, .. } = &**self.site;
        // A script may use the link as soon as the first share is printed.
        let mut table = service.transfers.subscribe();
        let is_known = table.wait_for(|it| it.linked(code).is_none_or(|all| !all.is_empty()));
        drop(tokio::time::timeout(IMPORT_WAIT, is_known).await);
        let shares = service.transfers.borrow().linked(code);
        let shares = match shares {
            Some(shares) if shares.is_empty() => {
                return Ok(retry_later("The sender is still reading the files."));
            }
            Some(shares) if shares.iter().all(|(_, cid, _)| service.serves(cid)) => shares,
            _ => return Ok(refuse(StatusCode::GONE, "This share has ended.")),
        };
        let blocks = self.blocks();
        let segments = self.segments.clone();
        Ok(
            match blocking(move || blocks.find(shares, &segments)).await? {
                Some(Found::File(file, size)) => self.file(file, size).await,
                Some(Found::Folder(folder)) if self.request.uri.query() == Some("zip") => {
                    self.zip(folder).await
                }
                Some(Found::Folder(folder)) => (self.page(folder).await?, None),
                None => refuse(StatusCode::NOT_FOUND, "The share has no such file."),
            },
        )
    }

    async fn page(&self, folder: Folder) -> Result<Response, ExportError> {
        let from = self
            .request
            .uri
            .query()
            .and_then(|query| query.strip_prefix("from="));
        let from = from.and_then(|it| it.parse().ok()).unwrap_or(0);
        let path = self
            .segments
            .iter()
            .map(|name| format!("/{}", encoded(name)));
        let url = format!("/{}{}", self.site.token.0, String::from_iter(path));
        let blocks = self.blocks();
        let page = blocking(move || listing(&blocks, &folder, &url, from)).await?;
        Ok(html(StatusCode::OK, page))
    }

    async fn file(&self, file: Entry, size: u64) -> Answer {
        let tag = format!("\"{}\"", file.cid);
        let headers = &self.request.headers;
        let is_same = headers.get(header::IF_RANGE).is_none_or(|it| *it == tag);
        let asked = headers.get(header::RANGE).filter(|_| is_same);
        let asked = asked.and_then(|it| parse_range(it.to_str().ok()?, size));
        let range = asked.clone().unwrap_or(0..size);
        let mut response = attachment(&file.name);
        if asked.is_some() {
            if range.is_empty() {
                let mut response = empty(StatusCode::RANGE_NOT_SATISFIABLE);
                set(
                    &mut response,
                    header::CONTENT_RANGE,
                    format!("bytes */{size}"),
                );
                return (response, None);
            }
            *response.status_mut() = StatusCode::PARTIAL_CONTENT;
            let part = format!("bytes {}-{}/{size}", range.start, range.end - 1);
            set(&mut response, header::CONTENT_RANGE, part);
        }
        set(
            &mut response,
            header::CONTENT_LENGTH,
            range.end - range.start,
        );
        set(&mut response, header::ACCEPT_RANGES, "bytes");
        set(&mut response, header::ETAG, tag);
        let blocks = self.blocks();
        let path = self.path();
        let piece = Piece {
            path,
            range: range.clone(),
        };
        let write = move |out: &mut dyn Write| {
            cat_range(&blocks, &file.cid, range, out).map(|_| Vec::new())
        };
        self.download(response, Some(piece), write).await
    }

    async fn zip(&self, folder: Folder) -> Answer {
        let mut response = attachment(&format!("{}.zip", folder.name));
        // Without content, hyper would answer HEAD with a length of 0.
        *response.body_mut() = StreamBody::new(stream::empty()).boxed_unsync();
        let blocks = self.blocks();
        let path = self.path();
        let write = move |out: &mut dyn Write| zip::write(&blocks, folder, &path, out);
        self.download(response, None, write).await
    }

    /// Sets the body of `response` to the output of `write`.
    async fn download(
        &self,
        mut response: Response,
        file: Option<Piece>,
        write: impl FnOnce(&mut dyn Write) -> Result<Vec<Piece>, ExportError> + Send + 'static,
    ) -> Answer {
        if self.request.method == Method::HEAD {
            return (response, None);
        }
        let download = match Download::begin(self.site, self.browser, file) {
            Ok(download) => download,
            Err(Refusal::Busy) => return retry_later("Too many downloads are running."),
            Err(Refusal::UsedUp) => {
                let text = "Others have taken this share. Ask for a new link.";
                return refuse(StatusCode::GONE, text);
            }
        };
        let mut chunks = Box::pin(Arc::clone(&download).stream(write).fuse());
        // Before the first byte is sent, a failure can still get an error page.
        let first = chunks.next().await;
        if let Some(Err(_)) = first {
            return refuse(StatusCode::INTERNAL_SERVER_ERROR, UNREADABLE);
        }
        let frames = stream::iter(first).chain(chunks).map_ok(Frame::data);
        *response.body_mut() = StreamBody::new(frames).boxed_unsync();
        (response, Some(Box::new(move || download.confirm())))
    }

    fn path(&self) -> String {
        self.segments.iter().flat_map(|name| ["/", name]).collect()
    }

    fn blocks(&self) -> Blocks {
        Blocks(self.site.service.node.store().clone())
    }
}

/// Returns the bytes that a `Range` header selects, which may be none. A header that is invalid or
/// has several ranges is ignored.
fn parse_range(header: &str, size: u64) -> Option<Range<u64>> {
    let (first, last) = header.strip_prefix("bytes=")?.trim().split_once('-')?;
    if first.is_empty() {
        return Some(size.saturating_sub(last.parse().ok()?)..size);
    }
    let first: u64 = first.parse().ok()?;
    let last = if last.is_empty() {
        u64::MAX
    } else {
        last.parse().ok()?
    };
    (first <= last).then(|| first..last.saturating_add(1).min(size))
}

/// Returns a response whose headers make a browser save the file, regardless of its content.
fn attachment(name: &str) -> Response {
    let mut response = empty(StatusCode::OK);
    // curl reads only the first form, and takes UTF-8 there.
    let plain = name.replace(['"', '%', ';'], "_");
    let exact = encoded(name);
    let disposition = format!("attachment; filename=\"{plain}\"; filename*=UTF-8''{exact}");
    set(&mut response, header::CONTENT_DISPOSITION, disposition);
    set(&mut response, header::CONTENT_TYPE, media_type(name));
    // If a browser displays HTML or SVG anyway, the sandbox denies it scripts and the origin.
    let policy = format!("{POLICY}; sandbox allow-downloads");
    set(&mut response, header::CONTENT_SECURITY_POLICY, policy);
    response
}

/// Returns the media type for `name`. Phones choose the viewer by the type, and some append its
/// extension to the name. So source code is not sent as plain text, which would give `lab.py.txt`.
fn media_type(name: &str) -> &'static str {
    let extension = name.rsplit_once('.').unwrap_or_default().1;
    let known = mime_guess::from_ext(extension).first_raw();
    let known = known.filter(|it| *it != "text/plain" || extension.eq_ignore_ascii_case("txt"));
    known.unwrap_or("application/octet-stream")
}

/// Returns a 503 page that reloads itself.
fn retry_later(why: &str) -> Answer {
    let text = format!("{why} This page tries again by itself.");
    let (mut response, _) = refuse(StatusCode::SERVICE_UNAVAILABLE, &text);
    set(&mut response, header::REFRESH, 3);
    set(&mut response, header::RETRY_AFTER, 3);
    (response, None)
}

fn refuse(status: StatusCode, text: &str) -> Answer {
    (html(status, notice(text)), None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_is_cut_to_the_file_and_an_invalid_one_is_ignored() {
        for (header, expected) in [
            ("0-0", 0..1),
            ("9-", 9..10),
            ("3-18446744073709551615", 3..10),
            ("-4", 6..10),
            ("-11", 0..10),
        ] {
            assert_eq!(parse_range(&format!("bytes={header}"), 10), Some(expected));
        }
        for header in ["bytes=10-", "bytes=11-12", "bytes=-0"] {
            assert!(parse_range(header, 10).unwrap().is_empty(), "{header}");
        }
        for header in ["bytes=5-4", "bytes=0-1,3-4", "bytes=-", "lines=0-1"] {
            assert_eq!(parse_range(header, 10), None, "{header}");
        }
    }
}
