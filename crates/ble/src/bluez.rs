//! The backend for Linux: BlueZ, over D-Bus.

mod adapter;
mod server;

use std::time::Duration;

use bluer::gatt::WriteOp;
use bluer::gatt::remote::{Characteristic, CharacteristicWriteRequest};
use bluer::{
    Adapter, Address, Device, DeviceEvent, DeviceProperty, DiscoveryFilter, DiscoveryTransport,
};
use futures::StreamExt;

use self::adapter::{WatchedAdapter, to_cause};
use self::server::Server;
use crate::backend::{
    ASSUMED_LIMIT, Backend, CHARACTERISTIC, MAX_PAYLOAD, SERVICE, ScanResult, Subscription,
};
use crate::error::Cause;
use crate::links::Links;

pub(crate) struct BlueZ {
    watched: WatchedAdapter,
    server: Server,
}

impl Backend for BlueZ {
    type Remote = Characteristic;

    async fn open(adapter: Option<&str>, links: &Links) -> Result<Self, Cause> {
        let watched = WatchedAdapter::open(adapter).await?;
        let filter = DiscoveryFilter {
            uuids: [SERVICE].into(),
            transport: DiscoveryTransport::Le,
            ..Default::default()
        };
        let filtered = watched.adapter.set_discovery_filter(filter).await;
        filtered.map_err(|error| to_cause("scan", error))?;
        let server = Server::start(&watched.adapter, links).await?;
        Ok(Self { watched, server })
    }

    async fn serve(&self, links: &Links) -> Cause {
        tokio::select! {
            cause = self.watched.failure() => cause,
            () = self.server.track_centrals(links) => Cause::Restarted,
        }
    }

    async fn notify(&self, packet: Vec<u8>) {
        self.server.notify(packet).await;
    }

    async fn scan(&self, window: Duration) -> Result<Vec<ScanResult>, Cause> {
        let adapter = &self.watched.adapter;
        let failed = |error| to_cause("scan", error);
        // BlueZ forgets signal strengths when the scan ends, so they are read before that.
        let _scanning = adapter.discover_devices().await.map_err(failed)?;
        tokio::time::sleep(window).await;
        let mut scan_results = Vec::new();
        for address in adapter.device_addresses().await.map_err(failed)? {
            scan_results.extend(self.scan_result(address).await);
        }
        Ok(scan_results)
    }

    async fn connect(&self, device: &str) -> Option<()> {
        self.device(device)?.connect().await.ok()
    }

    async fn is_connected(&self, device: &str) -> Option<bool> {
        self.device(device)?.is_connected().await.ok()
    }

    async fn subscribe(&self, device: &str) -> Option<Subscription<Characteristic>> {
        let device = self.device(device)?;
        let remote = characteristic(&device).await?;
        // `bluer` subtracts the header. BlueZ reports the MTU from version 5.62.
        let limit = remote.mtu().await.unwrap_or(ASSUMED_LIMIT).min(MAX_PAYLOAD);
        // Not `notify_io`: BlueZ 5.66 can crash if that socket closes while notifications arrive.
        let notifications = remote.notify().await.ok()?;
        Some(Subscription {
            remote,
            limit,
            notifications: notifications.take_until(disconnected(device)).boxed_local(),
        })
    }

    async fn write(&self, remote: &Characteristic, packet: &[u8], confirm: bool) -> Option<()> {
        let request = CharacteristicWriteRequest {
            op_type: if confirm {
                WriteOp::Request
            } else {
                WriteOp::Command
            },
            ..Default::default()
        };
        remote.write_ext(packet, &request).await.ok()
    }

    async fn disconnect(&self, device: &str) {
        if let Some(device) = self.device(device) {
            forget(&self.watched.adapter, &device).await;
        }
    }
}

impl BlueZ {
    fn device(&self, address: &str) -> Option<Device> {
        self.watched.adapter.device(address.parse().ok()?).ok()
    }

    /// Describes a device that BlueZ knows, if it has the service.
    async fn scan_result(&self, address: Address) -> Option<ScanResult> {
        let device = self.watched.adapter.device(address).ok()?;
        if !device.uuids().await.ok()??.contains(&SERVICE) {
            return None;
        }
        Some(ScanResult {
            device: address.to_string(),
            rssi: device.rssi().await.ok()?,
            is_connected: device.is_connected().await.ok()?,
        })
    }
}

async fn characteristic(device: &Device) -> Option<Characteristic> {
    for service in device.services().await.ok()? {
        if service.uuid().await.ok()? != SERVICE {
            continue;
        }
        for characteristic in service.characteristics().await.ok()? {
            if characteristic.uuid().await.ok()? == CHARACTERISTIC {
                return Some(characteristic);
            }
        }
    }
    None
}

/// Waits until a device is not connected.
async fn disconnected(device: Device) -> Option<()> {
    let mut events = device.events().await.ok()?.boxed_local();
    let mut is_connected = device.is_connected().await.ok()?;
    while is_connected {
        let DeviceEvent::PropertyChanged(property) = events.next().await?;
        is_connected = !matches!(property, DeviceProperty::Connected(false));
    }
    Some(())
}

/// Disconnects a device, and removes it from BlueZ unless the user has paired or trusted it.
///
/// BlueZ would keep an entry for every neighbour. It also prefers the services that it has once
/// resolved to those advertised, which would hide a device that has started the mesh since.
async fn forget(adapter: &Adapter, device: &Device) {
    let _ = match tokio::join!(device.is_paired(), device.is_trusted()) {
        (Ok(false), Ok(false)) => adapter.remove_device(device.address()).await,
        _ => device.disconnect().await,
    };
}
