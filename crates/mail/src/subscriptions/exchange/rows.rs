//! The saved form of an [`Exchange`].

use peerglass_core::wire::{FieldReader, put_bytes_field, put_varint_field};
use peerglass_core::{Cx, Time};

use super::{Exchange, ROW};
use crate::keys::PublicKey;
use crate::subscriptions::Host;
use crate::subscriptions::wire::Notice;

impl Exchange {
    pub(super) fn save<P: Host>(&self, peer: PublicKey, cx: &mut Cx<'_, P>) {
        let notice = Notice {
            version: self.version,
            list: Some(self.list.clone()),
            signature: self.signature,
            session: self.session,
            ..Notice::default()
        };
        let mut out = Vec::new();
        put_bytes_field(&mut out, 1, &peer.to_bytes());
        put_bytes_field(&mut out, 2, &notice.encode());
        put_varint_field(&mut out, 3, self.is_suspended.into());
        put_varint_field(&mut out, 4, self.is_private.into());
        put_varint_field(&mut out, 15, self.is_partial.into());
        if let Some(date) = self.forgets_at {
            put_varint_field(&mut out, 16, date.as_nanos());
        }
        if let Some(date) = self.remote_session {
            put_varint_field(&mut out, 17, date.as_nanos());
        }
        if self.is_expired {
            put_varint_field(&mut out, 18, 1);
        }
        cx.save((ROW, self.row), out);
    }

    pub(super) fn restore(row: u64, bytes: &[u8]) -> Option<(PublicKey, Self)> {
        let mut peer = None;
        let mut exchange = Self::default();
        let mut fields = FieldReader::new(bytes);
        let mut is_partial = None;
        while let Some((field, value)) = fields.next().ok()? {
            match field {
                1 => {
                    peer = value
                        .bytes()
                        .ok()?
                        .try_into()
                        .ok()
                        .map(PublicKey::from_bytes)
                }
                2 => {
                    let notice = Notice::decode(value.bytes().ok()?).ok()?;
                    (exchange.version, exchange.list) = (notice.version, notice.list?);
                    (exchange.signature, exchange.session) = (notice.signature, notice.session);
                }
                3 => exchange.is_suspended = value.varint().ok()? != 0,
                4 => exchange.is_private = value.varint().ok()? != 0,
                15 => is_partial = Some(value.varint().ok()? != 0),
                16 => exchange.forgets_at = Some(Time::from_nanos(value.varint().ok()?)),
                17 => exchange.remote_session = Some(Time::from_nanos(value.varint().ok()?)),
                18 => exchange.is_expired = value.varint().ok()? != 0,
                _ => {}
            }
        }
        exchange.is_partial =
            is_partial.unwrap_or(exchange.is_suspended || !exchange.list.is_empty());
        Some((peer?, Self { row, ..exchange }))
    }
}
