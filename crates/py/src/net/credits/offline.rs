//! Bundles, encryption and signatures, for `python/peerglass/net/_offline.py`.
//!
//! A *bundle* is a file of messages for a peer to which there is no connection. A *card* is a
//! peer's signed contact record, and a `Stranger` is a sender that is not a contact.

use std::path::PathBuf;

use peerglass_net::Net;
use peerglass_net::bundles::{self, BundleError, InvalidBundle};
use peerglass_net::detached::{DataError, InvalidData};
use pyo3::prelude::*;

use crate::call::{Call, Done, Executor};
use crate::error::raise;
use crate::net::{NetPeer, read_key};

pyo3::import_exception!(peerglass.net, BundleRefused);
pyo3::import_exception!(peerglass.net, DataRefused);

/// The calls of a running peer that need no network.
#[pyclass(frozen, module = "peerglass._native")]
pub(super) struct NetOffline {
    net: Net,
    executor: Executor,
}

#[pymethods]
impl NetOffline {
    #[new]
    fn new(peer: &NetPeer) -> Self {
        Self {
            net: peer.net.clone(),
            executor: peer.executor.clone(),
        }
    }

    /// Exports a bundle, and returns the fields of `Exported`.
    fn export(&self, to: &str, path: Option<PathBuf>, done: Done) -> PyResult<Call> {
        let net = self.net.clone();
        let executor = self.executor.clone();
        let to = read_key(to)?;
        self.executor.spawn(done, async move {
            let it = net.export(to).await.map_err(bundle_refused)?;
            if let Some(path) = path {
                let bytes = it.bytes.clone();
                on_file(&executor, move || bundles::write(path, &bytes)).await?;
            }
            let data = it.bytes.to_vec();
            let acknowledgements = it.acknowledgements;
            Ok((
                data,
                it.messages,
                acknowledgements,
                it.private,
                it.remaining,
            ))
        })
    }

    /// Imports the file at `path`, or else `bundle`. Returns the fields of `Imported`.
    fn import_(&self, bundle: &[u8], path: Option<PathBuf>, done: Done) -> PyResult<Call> {
        let net = self.net.clone();
        let executor = self.executor.clone();
        let mut bundle = bundle.to_vec();
        self.executor.spawn(done, async move {
            if let Some(path) = path {
                bundle = on_file(&executor, move || bundles::read(path)).await?;
            }
            let it = net.import(bundle).await.map_err(bundle_refused)?;
            let from = it.from.to_string();
            let new = it.messages;
            let known = it.duplicates;
            Ok((from, new, known, it.refused, it.deferred, it.delivered))
        })
    }

    fn encrypt(&self, to: &str, data: &[u8], done: Done) -> PyResult<Call> {
        let net = self.net.clone();
        let to = read_key(to)?;
        let data = data.to_vec();
        let encrypted = async move { net.encrypt(to, data).await.map_err(data_refused) };
        self.executor.spawn(done, encrypted)
    }

    fn decrypt(&self, ciphertext: &[u8], done: Done) -> PyResult<Call> {
        let net = self.net.clone();
        let ciphertext = ciphertext.to_vec();
        self.executor.spawn(done, async move {
            let decrypted = net.decrypt(ciphertext).await.map_err(data_refused)?;
            Ok((decrypted.from.to_string(), decrypted.data))
        })
    }

    fn sign(&self, data: &[u8], done: Done) -> PyResult<Call> {
        let net = self.net.clone();
        let data = data.to_vec();
        let signed = async move { net.sign(data).await.map_err(data_refused) };
        self.executor.spawn(done, signed)
    }

    #[staticmethod]
    fn verify(signer: &str, data: &[u8], signature: &[u8]) -> PyResult<()> {
        Net::verify(read_key(signer)?, data, signature).map_err(|why| data_refused(why.into()))
    }
}

/// Reads or writes a file, which may be on a slow medium. A simulated world has no threads to do it
/// on.
async fn on_file<T: Send + 'static>(
    executor: &Executor,
    work: impl FnOnce() -> Result<T, BundleError> + Send + 'static,
) -> PyResult<T> {
    let result = match executor {
        Executor::Runtime => peerglass_node::blocking(work).await,
        _ => work(),
    };
    result.map_err(bundle_refused)
}

fn bundle_refused(why: BundleError) -> PyErr {
    let BundleError::Invalid(invalid) = &why else {
        return raise("transfer the bundle", &why);
    };
    let (reason, card) = match invalid {
        InvalidBundle::NoContact(_) | InvalidBundle::UnusableCard => ("no contact", None),
        InvalidBundle::TooLarge => ("too large", None),
        InvalidBundle::Foreign(_) => ("foreign", None),
        InvalidBundle::ExpiredKey => ("expired key", None),
        InvalidBundle::Stranger(card) => ("stranger", Some(card.to_string())),
        _ => ("malformed", None),
    };
    BundleRefused::new_err((why.to_string(), reason, card))
}

fn data_refused(why: DataError) -> PyErr {
    let reason = match why {
        DataError::Invalid(InvalidData::NoContact(_) | InvalidData::UnusableCard) => "no contact",
        DataError::Invalid(InvalidData::TooLong) => "too large",
        DataError::Invalid(InvalidData::UnknownKey) => "unknown key",
        DataError::Invalid(InvalidData::Signature) => "signature",
        DataError::Invalid(_) => "malformed",
        _ => return raise("use the peer's keys", &why),
    };
    DataRefused::new_err((why.to_string(), reason))
}
