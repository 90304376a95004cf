//! Items that the `peerglass` command needs besides [`Files`](crate::Files): its crate-private
//! methods and their types, the parsers of flags, piped input and the wording of messages.
//!
//! **Unstable.** Anything here, and any other hidden item, can change in any release.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use peerglass_core::expose;
use peerglass_node::Multiaddr;

use crate::chunks::convert::Exported;
use crate::contents::SharedFile;
use crate::data_dir::client::Answers;
use crate::error::Error;
use crate::files::Files;
use crate::follow::Publisher;
use crate::kept::Kept;
use crate::limits::Usage;
use crate::nearby::Neighbor;
use crate::options::Options;
use crate::options::get::GetOptions;
use crate::options::search::SearchOptions;
use crate::options::share::ShareOptions;
use crate::repair::passes::OnRepair;
use crate::report::Emit;
use crate::search::Match;
use crate::settings::Settings;
use crate::share::outcome::Share;
use crate::share::plan::OnStep;
use crate::status::Status;
use crate::stores::entry::Entry;
use crate::verify::Verified;

pub use crate::bins::{notice as bin_notice, rescue_notices};
pub use crate::codes::query::Query;
pub use crate::codes::redeem::Accept;
pub use crate::error::{Code, While};
pub use crate::files::keeping::Handover;
pub use crate::files::serving::{Purpose, Server};
pub use crate::get::Delivery;
pub use crate::hint::Hint;
pub use crate::limits::{Ceiling, Quota, RateLimits};
pub use crate::node::{Hooks, Observer};
pub use crate::options::get::Seeding;
pub use crate::piped::{PIPED, Piped, forget_piped, read_text};
pub use crate::receivers::watch::{Snapshot, Watch};
pub use crate::report::Reporter;
pub use crate::settings::peers::check_address;
pub use crate::settings::values::Connectivity;
pub use crate::share::outcome::Protected;
pub use crate::share::plan::{Daemon, Plan, Step};
pub use crate::status::describe_forwarding;
pub use crate::stores::remove::Collection;
pub use crate::tasks::{Pending, blocking};
pub use crate::text::{count, name};

expose! {
    pub trait FilesExt for Files {
        fn import_chunks(
            &self,
            folder: &Path,
            scratch: &Path,
            keep: impl FnMut(&Path, &str) -> Result<(), Error>,
        ) -> Result<(), Error>;
        fn export_chunks(
            &self,
            what: Option<&Path>,
            folder: &Path,
            scratch: &Path,
            emit: Emit<'_, Exported>,
        ) -> Result<(), Error>;
        fn for_command(named: Option<&Path>, reporter: Reporter) -> Result<Files, Error>;
        fn with_nodes(self, options: Options, hooks: Arc<dyn Hooks>) -> Files;
        fn with_options(self, options: Options) -> Files;
        fn running_uploads(&self, link: &str) -> usize;
        fn list_readable(&self) -> Result<(Vec<Entry>, Result<(), Error>), Error>;
        fn remove_each(
            &self,
            from: Collection,
            what: &[PathBuf],
            emit: Emit<'_, Entry>,
        ) -> Result<(), Error>;
        fn verify_each(&self, what: &[PathBuf], emit: Emit<'_, Verified>) -> Result<(), Error>;
        fn repair_each(
            &self,
            what: &[PathBuf],
            report: OnRepair<'_>,
        ) -> impl Future<Output = Result<(), Error>>;
        fn quota(&self, quota: Option<Quota>) -> Result<Usage, Error>;
        #[must_use]
        fn is_served(&self) -> bool;
        fn status_if_served(&self) -> Result<Option<Status>, Error>;
        fn keep_limit(&self, limits: RateLimits) -> Result<(), Error>;
        fn status_of_all(&self) -> Result<Answers, Error>;
        fn limit_all(&self, limits: RateLimits) -> Result<Answers, Error>;
        fn mismatch(&self, status: &Status) -> Result<Option<&'static str>, Error>;
        fn stop_daemon(&self) -> Result<(), Error>;
        fn follow_each(
            &self,
            who: Option<(&str, Option<&str>)>,
            emit: Emit<'_, Publisher>,
        ) -> impl Future<Output = Result<(), Error>>;
        fn search_each(
            &self,
            words: &[String],
            options: &SearchOptions,
            emit: Emit<'_, Match>,
        ) -> impl Future<Output = Result<(), Error>>;
        fn nearby_each(
            &self,
            timeout: Duration,
            emit: Emit<'_, Neighbor>,
        ) -> impl Future<Output = Result<u32, Error>>;
        fn resolve_relays(
            &self,
            peers: &Connectivity,
        ) -> impl Future<Output = Result<Vec<Multiaddr>, Error>>;
        fn get_each<'a>(
            &'a self,
            query: Query,
            out: Option<&'a Path>,
            options: GetOptions,
            accept: Accept,
            emit: Emit<'a, Delivery>,
        ) -> Pending<'a, Result<(), Error>>;
        fn contents_of(
            &self,
            query: Query,
            only: Vec<String>,
        ) -> Pending<'_, Result<Vec<SharedFile>, Error>>;
        fn prepare_handover<'a>(
            &'a self,
            query: Query,
            out: Option<&'a Path>,
            options: GetOptions,
            accept: Accept,
        ) -> Pending<'a, Result<Handover, Error>>;
        fn hand_over(
            &self,
            handover: Handover,
            daemon: Daemon,
            emit: Emit<'_, Kept>,
        ) -> Result<(), Error>;
        fn serve(&self, purpose: Purpose) -> impl Future<Output = Result<Server, Error>>;
        fn plan(&self, paths: &[&Path], options: ShareOptions) -> Result<Plan, Error>;
        fn submit(
            &self,
            plan: &Plan,
            daemon: Daemon,
            on_step: OnStep<'_>,
        ) -> Result<Vec<Share>, Error>;
        fn watch(&self, code: &str) -> Result<Watch, Error>;
    }
}

expose! {
    pub trait ErrorExt for Error {
        fn new(
            code: Code,
            doing: impl Into<String>,
            source: impl Into<Box<dyn std::error::Error + Send + Sync>>,
        ) -> Error;
        fn code(&self) -> Code;
        fn in_one_line(&self) -> String;
    }
}

expose! {
    pub trait OptionsExt for Options {
        #[must_use]
        fn limits(self, limits: RateLimits) -> Options;
        fn connectivity(&self) -> Connectivity;
    }
}

expose! {
    pub trait GetOptionsExt for GetOptions {
        #[must_use]
        fn seeding(self, seeding: Option<Seeding>) -> GetOptions;
        #[must_use]
        fn max_named(self, entries: Option<usize>) -> GetOptions;
    }
}

expose! {
    pub trait SettingsExt for Settings {
        fn parse(contents: &str) -> Result<Settings, Error>;
    }
}
