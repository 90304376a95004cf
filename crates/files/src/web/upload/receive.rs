//! Answers one request to a link that takes uploads.
//!
//! | request | response |
//! |---|---|
//! | `GET /TOKEN` | the form. It never lists the folder |
//! | `POST /TOKEN`, as `multipart/form-data` (RFC 7578) | the form, with the files that arrived |

use std::io::{self, ErrorKind};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use futures::stream::{self, BoxStream, Stream, StreamExt};
use http_body_util::BodyExt;
use hyper::body::{Body, Incoming};
use hyper::{Method, Request, StatusCode, header};
use multra::{Constraints, Field, Multipart, SizeLimit};
use peerglass_node::blocking;
use peerglass_node::internal::LimitExt;
use peerglass_node::rate::Limit;
use tokio::time::timeout;

use super::folder::{Folder, Unfinished};
use super::form;
use super::options::Upload;
use super::refusal::{FRAMING, Refusal};
use crate::report::Reporter;
use crate::web::response::{Response, empty, not_allowed};
use crate::web::server::{Answer, Handler, STALL_TIMEOUT};

type Chunks = BoxStream<'static, io::Result<Bytes>>;

/// The state that the connections of one link share.
pub(super) struct Receiver {
    pub(super) folder: Arc<Folder>,
    /// The limit of the download rate.
    pub(super) rate: Arc<Limit>,
    pub(super) reporter: Reporter,
    /// The number of uploads that are running.
    pub(super) running: AtomicUsize,
}

impl Handler for Receiver {
    async fn answer(
        self: &Arc<Self>,
        browser: IpAddr,
        segments: Vec<String>,
        request: Request<Incoming>,
    ) -> Answer {
        let response = match *request.method() {
            _ if !segments.is_empty() => empty(StatusCode::NOT_FOUND),
            Method::GET | Method::HEAD => {
                let refusal = self.admit(0).await.err();
                form::page(StatusCode::OK, &self.folder, &[], refusal.as_ref())
            }
            Method::POST => self.post(browser, request).await,
            _ => not_allowed("GET, HEAD, POST"),
        };
        (response, None)
    }
}

impl Receiver {
    async fn post(&self, browser: IpAddr, request: Request<Incoming>) -> Response {
        let _running = Running::begin(&self.running);
        let mut saved = Vec::new();
        let refusal = self.save_all(browser, request, &mut saved).await.err();
        if let Some(why) = refusal.as_ref().and_then(Refusal::for_owner) {
            let reporter = &self.reporter;
            reporter.warn(format_args!("an upload from {browser} failed: {why}"));
        }
        let status = refusal.as_ref().map_or(StatusCode::OK, Refusal::status);
        form::page(status, &self.folder, &saved, refusal.as_ref())
    }

    /// Adds each file to `saved` when it is complete. Saved files are kept if a later one fails.
    async fn save_all(
        &self,
        browser: IpAddr,
        request: Request<Incoming>,
        saved: &mut Vec<Upload>,
    ) -> Result<(), Refusal> {
        let mut form = self.open(request).await?;
        let max_size = self.folder.limits.max_size;
        let mut left = max_size;
        while let Some(mut field) = form.next_field().await? {
            let Some(name) = file_name(&field) else {
                continue;
            };
            let mut file = Unfinished::create(&self.folder).await?;
            while let Some(chunk) = field.chunk().await? {
                let rest = left.checked_sub(chunk.len() as u64);
                left = rest.ok_or(Refusal::TooLarge(max_size))?;
                file.append(chunk).await?;
            }
            saved.push(file.finish(name, browser).await?);
        }
        saved.first().map(drop).ok_or(Refusal::NoFile)
    }

    /// Opens the multipart body. A request whose headers already show that it exceeds a limit is
    /// refused before any content is read.
    async fn open(&self, request: Request<Incoming>) -> Result<Multipart<Chunks>, Refusal> {
        let kind = request.headers().get(header::CONTENT_TYPE);
        let kind = kind.and_then(|it| it.to_str().ok()).unwrap_or_default();
        let boundary = multra::parse_boundary(kind)?;
        let body = request.into_body();
        let stated = body.size_hint().lower();
        let max_size = self.folder.limits.max_size;
        let max_body = max_size.saturating_add(FRAMING);
        if stated > max_body {
            return Err(Refusal::TooLarge(max_size));
        }
        self.admit(stated).await?;
        // The folder's limits replace the library's defaults for one file and for their number.
        let limits = Constraints::unbounded();
        let limits = limits.size_limit(SizeLimit::unbounded().whole_stream(max_body));
        let chunks = chunks(body, Arc::clone(&self.rate));
        Ok(Multipart::with_constraints(
            chunks.boxed(),
            boundary,
            limits,
        )?)
    }

    /// Checks that one more file of this size is within the folder's limits.
    pub(super) async fn admit(&self, bytes: u64) -> Result<(), Refusal> {
        let folder = Arc::clone(&self.folder);
        blocking(move || folder.admit(bytes)).await
    }
}

/// Streams the bytes of `body`, limited to `rate`. The stream fails after [`STALL_TIMEOUT`] without
/// data.
fn chunks(body: Incoming, rate: Arc<Limit>) -> impl Stream<Item = io::Result<Bytes>> {
    stream::try_unfold((body, rate), |(mut body, rate)| async {
        let frame = timeout(STALL_TIMEOUT, body.frame()).await;
        let Some(frame) = frame.map_err(|_| ErrorKind::TimedOut)? else {
            return Ok(None);
        };
        let chunk = frame.map_err(io::Error::other)?.into_data();
        let chunk = chunk.unwrap_or_default();
        rate.take(chunk.len() as u64).await;
        Ok(Some((chunk, (body, rate))))
    })
}

/// Returns the sender's name for a file, and `None` for another field or an empty file input.
///
/// The library decodes `%XX`, and takes a backslash for an escape. Browsers and curl encode only
/// quotes and line ends, so their form of the header is read as it is.
fn file_name(field: &Field<'_, Chunks>) -> Option<String> {
    let header = field.headers().get(header::CONTENT_DISPOSITION)?;
    let header = String::from_utf8_lossy(header.as_bytes());
    let quoted = header.split_once("; filename=\"");
    let name = match quoted.and_then(|(_, rest)| rest.split_once('"')) {
        Some((name, "")) => (["%22", "%0D", "%0A"].iter())
            .fold(name.to_owned(), |name, encoded| name.replace(encoded, "_")),
        _ => field.file_name()?.to_owned(),
    };
    Some(name).filter(|name| !name.is_empty())
}

/// A guard that counts an upload as running. It is dropped with the connection.
struct Running<'a>(&'a AtomicUsize);

impl<'a> Running<'a> {
    fn begin(count: &'a AtomicUsize) -> Self {
        count.fetch_add(1, Ordering::Relaxed);
        Self(count)
    }
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}
