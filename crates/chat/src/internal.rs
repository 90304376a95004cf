//! Items that only the crates of this workspace use. They are not part of the stable API.

use peerglass_core::{Cx, expose};

use crate::chat::Chat;
use crate::keys::PublicKey;
use crate::people::Who;

expose! {
    pub trait ChatExt for Chat {
        fn reveal_plaintext(&mut self, is_on: bool);
        #[must_use]
        fn group_origin(&self, id: &str) -> Option<(&Who, u64)>;
        #[must_use]
        fn blocks(&self, key: PublicKey) -> bool;
        fn on_mail_held(&mut self, entry: u64, to: PublicKey, by: PublicKey, cx: &mut Cx<'_, Chat>);
    }
}
