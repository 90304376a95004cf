//! [`Unread`]: the unread items of a subscription, in the order in which the application gets them.
//!
//! *Jobs* (the messages of a work queue) are ordered by priority. A job is *lost* if a worker took
//! it and disappeared. Such a job may have caused the worker's crash, so it needs a permit from the
//! endpoint, which first saves that the job has begun. The next job needs a permit too, so that the
//! endpoint can hold it back if the earlier one has to run alone.

use std::collections::VecDeque;

use peerglass_mail::Letter;
use peerglass_mail::endpoint::Headers;
use peerglass_mail::internal::subscriptions::Delivery;

#[derive(Default)]
pub(super) struct Unread {
    items: VecDeque<Item>,
    /// The permit of the first item. Nothing overtakes that item once its permit is requested.
    permit: Permit,
    /// Whether the last job was one that had been lost.
    follows_lost_job: bool,
}

pub(super) enum Item {
    Stored(Letter, Headers),
    Transient(Delivery),
}

/// Permission to hand out a job. A job needs it if it or the previous job had been lost.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Permit {
    #[default]
    NotRequested,
    Requested,
    Granted,
}

impl Unread {
    pub(super) fn push(&mut self, item: Item) {
        let fixed = usize::from(self.permit != Permit::NotRequested);
        let overtaken = item.job().map_or(0, |(_, new)| {
            let is_lower = |it: &&Item| it.job().is_some_and(|(_, it)| it.priority > new.priority);
            self.items.range(fixed..).rev().take_while(is_lower).count()
        });
        self.items.insert(self.items.len() - overtaken, item);
    }

    /// Puts the rest of a partly read delivery back at the front.
    pub(super) fn put_back(&mut self, delivery: Delivery) {
        self.items.push_front(Item::Transient(delivery));
    }

    /// Returns whether the application may have the first item.
    pub(super) fn is_ready(&self) -> bool {
        !self.items.is_empty()
            && (self.permit == Permit::Granted || self.job_needing_permit().is_none())
    }

    /// Returns the number of a job whose permit the caller has to ask for.
    pub(super) fn request_permit(&mut self) -> Option<u64> {
        let number = self
            .job_needing_permit()
            .filter(|_| self.permit == Permit::NotRequested)?;
        self.permit = Permit::Requested;
        Some(number)
    }

    /// Grants the first item's permit, if it was requested.
    pub(super) fn permit(&mut self) {
        if self.permit == Permit::Requested {
            self.permit = Permit::Granted;
        }
    }

    pub(super) fn pop(&mut self) -> Option<Item> {
        let item = self.items.pop_front()?;
        self.permit = Permit::NotRequested;
        if let Some((_, headers)) = item.job() {
            self.follows_lost_job = headers.was_lost();
        }
        Some(item)
    }

    /// Returns the number of the first item, if it needs a permit.
    fn job_needing_permit(&self) -> Option<u64> {
        let (letter, headers) = self.items.front()?.job()?;
        (self.follows_lost_job || headers.was_lost()).then_some(letter.number)
    }
}

impl Item {
    fn job(&self) -> Option<(&Letter, &Headers)> {
        match self {
            Self::Stored(letter, headers) if headers.is_job() => Some((letter, headers)),
            _ => None,
        }
    }
}
