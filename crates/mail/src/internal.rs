//! Items that only the crates of this workspace use. They are not part of the stable API.

pub mod bundles {
    pub use crate::bundles::*;
}
pub mod credits {
    pub use crate::credits::*;
}
pub mod detached {
    pub use crate::detached::*;
}
pub mod dialling {
    pub use crate::dialling::*;
}
pub mod flow {
    pub use crate::flow::*;
}
pub mod gateways {
    pub use crate::gateways::*;
}
pub mod paging {
    pub use crate::paging::*;
}
pub mod subscriptions {
    pub use crate::subscriptions::*;
}

use bytes::Bytes;
use peerglass_core::wire::WireError;
use peerglass_core::{Save, Saved, expose};

use crate::card::Hint;
use crate::config::Config;
use crate::frame::Frame;
use crate::mail::Mail;
use crate::services::ServiceError;
use crate::subscriptions::TopicError;

expose! {
    pub trait ConfigExt for Config {
        #[must_use]
        fn max_message(&self) -> usize;
    }
}

expose! {
    pub trait FrameExt for Frame {
        fn decode_shared(body: &Bytes) -> Result<Frame, WireError>;
    }
}

expose! {
    pub trait MailExt for Mail {
        #[must_use]
        fn concerns_only_messages(save: &Save) -> bool;
        #[must_use]
        fn is_cleanup(save: &Save) -> bool;
        #[must_use]
        fn with_identity(self, secret: &[u8; 32]) -> Mail;
        #[must_use]
        fn anonymous(self) -> Mail;
        #[must_use]
        fn is_anonymous(saved: &Saved) -> Option<bool>;
        #[must_use]
        fn hints(&self) -> &[Hint];
        #[must_use]
        fn is_member(saved: &Saved) -> bool;
    }
}

expose! {
    pub trait ServiceErrorExt for ServiceError {
        #[must_use]
        fn stopped(message: String) -> ServiceError;
    }
}

expose! {
    pub trait TopicErrorExt for TopicError {
        #[must_use]
        fn stopped(message: String) -> TopicError;
    }
}
