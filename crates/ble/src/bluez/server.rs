//! The peripheral role on BlueZ: the GATT service and its advertisement.
//!
//! Both directions use D-Bus calls, although BlueZ also offers sockets. In version 5.66 the writes
//! of all centrals arrive on the first one's socket, under its address, and the one socket for
//! notifications has the first subscriber's MTU. Later versions have a socket for each central, but
//! may close the wrong one. Calls name the true device and MTU, and behave alike in all versions.

use std::future::ready;
use std::sync::Arc;

use bluer::adv::{Advertisement, AdvertisementHandle};
use bluer::gatt::local::{
    Application, ApplicationHandle, Characteristic, CharacteristicNotifier, CharacteristicNotify,
    CharacteristicNotifyMethod, CharacteristicRead, CharacteristicWrite, CharacteristicWriteMethod,
    ReqError, Service,
};
use bluer::{Adapter, Address};
use futures::channel::mpsc::{self, UnboundedReceiver, UnboundedSender};
use futures::{FutureExt, StreamExt};
use peerglass_mesh::radio::LinkId;
use tokio::sync::Mutex;

use super::adapter::to_cause;
use super::{disconnected, forget};
use crate::backend::{CHARACTERISTIC, SERVICE, payload_limit};
use crate::error::Cause;
use crate::links::Links;

/// The handle that notifies all subscribers. BlueZ replaces the handle at each subscription.
type Notifier = Arc<Mutex<Option<CharacteristicNotifier>>>;

pub(super) struct Server {
    adapter: Adapter,
    notifier: Notifier,
    /// Links that centrals have started.
    arrivals: Mutex<UnboundedReceiver<(LinkId, Address)>>,
    _advertisement: AdvertisementHandle,
    _application: ApplicationHandle,
}

impl Server {
    pub(super) async fn start(adapter: &Adapter, links: &Links) -> Result<Self, Cause> {
        let notifier = Notifier::default();
        let (arrived, arrivals) = mpsc::unbounded();
        let characteristic = Characteristic {
            uuid: CHARACTERISTIC,
            read: Some(on_read()),
            write: Some(on_write(links.clone(), arrived)),
            notify: Some(on_subscribe(notifier.clone())),
            ..Default::default()
        };
        let service = Service {
            uuid: SERVICE,
            primary: true,
            characteristics: vec![characteristic],
            ..Default::default()
        };
        let application = Application {
            services: vec![service],
            ..Default::default()
        };
        let application = adapter.serve_gatt_application(application).await;
        Ok(Self {
            adapter: adapter.clone(),
            notifier,
            arrivals: Mutex::new(arrivals),
            _application: application.map_err(|error| to_cause("publish a service", error))?,
            _advertisement: advertise(adapter).await?,
        })
    }

    pub(super) async fn notify(&self, packet: Vec<u8>) {
        if let Some(notifier) = &mut *self.notifier.lock().await {
            let _ = notifier.notify(packet).await;
        }
    }

    /// Ends each central's link when it disconnects.
    pub(super) async fn track_centrals(&self, links: &Links) {
        let mut arrivals = self.arrivals.lock().await;
        let track = |(link, address)| async move {
            let device = self.adapter.device(address);
            if let Ok(device) = &device {
                disconnected(device.clone()).await;
            }
            links.lock().close(link);
            if let Ok(device) = device
                && device.is_connected().await == Ok(false)
            {
                forget(&self.adapter, &device).await;
            }
        };
        arrivals.by_ref().for_each_concurrent(None, track).await;
    }
}

/// Advertises the service and nothing else, so that a passive scan does not learn the machine's
/// name. BlueZ still gives the adapter's name to any device that connects.
async fn advertise(adapter: &Adapter) -> Result<AdvertisementHandle, Cause> {
    let advertisement = Advertisement {
        service_uuids: [SERVICE].into(),
        discoverable: Some(true),
        ..Default::default()
    };
    let handle = adapter.advertise(advertisement).await;
    handle.map_err(|error| to_cause("advertise", error))
}

fn on_read() -> CharacteristicRead {
    CharacteristicRead {
        read: true,
        fun: Box::new(|_| ready(Ok(Vec::new())).boxed()),
        ..Default::default()
    }
}

fn on_write(links: Links, arrived: UnboundedSender<(LinkId, Address)>) -> CharacteristicWrite {
    CharacteristicWrite {
        write: true,
        write_without_response: true,
        method: CharacteristicWriteMethod::Fun(Box::new(move |packet, request| {
            // BlueZ joins the parts of a long write, so a whole packet has no offset.
            if request.offset != 0 {
                return ready(Err(ReqError::InvalidOffset)).boxed();
            }
            let address = request.device_address;
            let limit = payload_limit(request.mtu);
            let new = (links.lock()).written(&address.to_string(), limit, packet.into());
            if let Some(link) = new {
                let _ = arrived.unbounded_send((link, address));
            }
            ready(Ok(())).boxed()
        })),
        ..Default::default()
    }
}

fn on_subscribe(current: Notifier) -> CharacteristicNotify {
    CharacteristicNotify {
        notify: true,
        method: CharacteristicNotifyMethod::Fun(Box::new(move |notifier| {
            let current = current.clone();
            async move { *current.lock().await = Some(notifier) }.boxed()
        })),
        ..Default::default()
    }
}
