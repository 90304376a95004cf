//! Items that only the crates of this workspace use. They are not part of the stable API.

use std::path::PathBuf;

use peerglass_chat::keys::PublicKey;
use peerglass_core::expose;
use peerglass_mail::Id;
use peerglass_mail::services::{Query, ServiceError};

use crate::chat::{Lan, MeshChat};
use crate::net::{Net, Stopped};
use crate::payload::Payload;
use crate::services::Server;
use crate::settings::Settings;

pub use crate::testing::conformance::check_blocking;

expose! {
    pub trait NetExt for Net {
        fn call_with_id(
            &self,
            query: &Query,
            argument: Payload,
        ) -> impl Future<Output = (Option<Id>, Result<Payload, ServiceError>)>;
    }
}

expose! {
    pub trait ServerExt for Server {
        fn readable(&mut self) -> impl Future<Output = bool>;
    }
}

expose! {
    pub trait SettingsExt for Settings {
        #[must_use]
        fn failed_transport(self, name: String, why: String) -> Settings;
        #[must_use]
        fn is_anonymous(&self) -> bool;
        #[must_use]
        fn databases(&self) -> Vec<PathBuf>;
        #[must_use]
        fn is_covert(&self) -> bool;
        #[must_use]
        fn chat_transports(&self) -> Vec<String>;
        #[must_use]
        fn warning(&self) -> Option<String>;
    }
}

expose! {
    pub trait LanExt for Lan {
        #[must_use]
        fn has_notices(&self) -> bool;
    }
}

expose! {
    pub trait MeshChatExt for MeshChat {
        #[must_use]
        fn find(&self, name: &str) -> Option<PublicKey>;
        #[must_use]
        fn has_notices(&self) -> bool;
    }
}

/// Returns the future of [`Server::drain`], which outlives the server.
pub fn idle(server: &Server) -> impl Future<Output = Result<(), Stopped>> + use<> {
    server.idle()
}
