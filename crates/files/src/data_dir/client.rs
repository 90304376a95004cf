//! Requests to the process that uses a data directory, which may be this one.
//!
//! All functions block.

use serde::de::DeserializeOwned;
use serde_json::Value;

use super::DataDir;
use crate::error::{Code, Error, READING_STORE, While};
use crate::requests::connection::{exchange, is_listening};
use crate::requests::{Reply, Request};
use crate::text::name;

impl DataDir {
    /// Returns the items of the reply, or `None` if no process serves this directory.
    pub(crate) fn ask(&self, request: &Request) -> Result<Option<Vec<Value>>, Error> {
        if let Some(service) = &self.service {
            return (service.executor)(service, request.clone(), &self.reporter).map(Some);
        }

        let doing = || format!("ask the peerglass that uses {}", name(self.path()));
        let request = serde_json::to_vec(request).while_doing(doing)?;
        let Some(answer) = exchange(self.path(), &request, &self.reporter).while_doing(doing)?
        else {
            return Ok(None);
        };
        let mut items = Vec::new();
        for line in answer.lines() {
            match serde_json::from_str(line).while_doing(doing)? {
                Reply::Item(item) => items.push(item),
                Reply::Failed(code, doing, why) => {
                    return Err(Error::of_parts(code, doing, why));
                }
                Reply::Done => return Ok(Some(items)),
            }
        }
        let why = "it ended before it had answered: try again";
        Err(Error::new(Code::Failed, doing(), why))
    }

    /// Returns the typed items of the reply. Fails if no process serves this directory.
    pub(crate) fn query<T: DeserializeOwned>(&self, request: &Request) -> Result<Vec<T>, Error> {
        let Some(items) = self.ask(request)? else {
            let why = format!(
                "the data directory {} is in use by another peerglass that does not answer: wait \
                 until it is done, or stop it",
                name(self.path())
            );
            return Err(Error::new(Code::Failed, READING_STORE, why));
        };
        let typed = items.into_iter().map(serde_json::from_value);
        typed
            .collect::<Result<_, _>>()
            .while_doing(|| READING_STORE.to_owned())
    }

    /// Returns whether a process serves this directory, even a suspended one.
    pub(crate) fn is_served(&self) -> bool {
        self.service.is_some() || is_listening(self.path())
    }
}

/// The first answer, the other answers, and an error if a process did not answer.
pub(crate) type Answers = (Value, Vec<Value>, Result<(), Error>);

/// Sends `request` to the process that serves `dir`, then to those that serve its nested stores.
pub(crate) fn query_all(dir: &DataDir, request: &Request, doing: &str) -> Result<Answers, Error> {
    let mut answers = Vec::new();
    let mut outcome = Ok(());
    for one in dir.with_nested() {
        match one.ask(request) {
            Ok(answer) => answers.extend(answer.into_iter().flatten()),
            Err(failure) => outcome = outcome.and(Err(failure)),
        }
    }
    if answers.is_empty() {
        return outcome.and(Err(no_node_error(dir, doing)));
    }
    Ok((answers.remove(0), answers, outcome))
}

pub(crate) fn no_node_error(dir: &DataDir, doing: &str) -> Error {
    let why = format!(
        "no node is running in the data directory {}: `peerglass node` or `peerglass share --keep \
         PATH` starts one",
        name(dir.path())
    );
    Error::new(Code::NotFound, doing, why)
}
