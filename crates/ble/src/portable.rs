//! The backend for macOS and Windows: `btleplug` as central, `ble-peripheral-rust` as peripheral.
//!
//! Both libraries also run on BlueZ, and only there has this module been tested.

mod server;

use std::collections::BTreeSet;
use std::future::ready;
use std::time::Duration;

use btleplug::api::{
    Central as _, CentralEvent, Characteristic, Manager as _, Peripheral as _, ScanFilter,
    WriteType,
};
use btleplug::platform::{Adapter, Manager, Peripheral, PeripheralId};
use futures::StreamExt;

use self::server::Server;
use crate::backend::{Backend, CHARACTERISTIC, SERVICE, ScanResult, Subscription, payload_limit};
use crate::error::Cause;
use crate::links::Links;

pub(crate) struct Portable {
    adapter: Adapter,
    server: Server,
}

impl Backend for Portable {
    type Remote = (Peripheral, Characteristic);

    async fn open(adapter: Option<&str>, _: &Links) -> Result<Self, Cause> {
        if let Some(name) = adapter {
            return Err(Cause::NamedAdapter(name.to_owned()));
        }
        let server = Server::open().await?;
        let failed = |error| to_cause("list adapters", error);
        let manager = Manager::new().await.map_err(failed)?;
        let mut adapters = Vec::new();
        for adapter in manager.adapters().await.map_err(failed)? {
            adapters.push((adapter.adapter_info().await.map_err(failed)?, adapter));
        }
        // The peripheral role always uses the adapter with the lowest name.
        let first = adapters.into_iter().min_by(|a, b| a.0.cmp(&b.0));
        let (_, adapter) = first.ok_or(Cause::NoAdapter)?;
        server.advertise().await?;
        Ok(Self { adapter, server })
    }

    async fn serve(&self, links: &Links) -> Cause {
        self.server.serve(links).await
    }

    async fn notify(&self, packet: Vec<u8>) {
        self.server.notify(packet).await;
    }

    async fn scan(&self, window: Duration) -> Result<Vec<ScanResult>, Cause> {
        let failed = |error| to_cause("scan", error);
        // The library lists every device that it has ever seen; events show which are here now.
        let events = self.adapter.events().await.map_err(failed)?;
        let filter = ScanFilter {
            services: vec![SERVICE],
        };
        self.adapter.start_scan(filter).await.map_err(failed)?;
        let events = events.take_until(tokio::time::sleep(window));
        let advertisers: BTreeSet<_> = events
            .filter_map(|event| ready(advertiser(event)))
            .collect()
            .await;
        let mut scan_results = Vec::new();
        for id in advertisers {
            scan_results.extend(self.scan_result(&id).await);
        }
        self.adapter.stop_scan().await.map_err(failed)?;
        Ok(scan_results)
    }

    async fn connect(&self, device: &str) -> Option<()> {
        self.peripheral(device).await?.connect().await.ok()
    }

    async fn is_connected(&self, device: &str) -> Option<bool> {
        self.peripheral(device).await?.is_connected().await.ok()
    }

    async fn subscribe(&self, device: &str) -> Option<Subscription<Self::Remote>> {
        let peripheral = self.peripheral(device).await?;
        let id = peripheral.id();
        // The stream of notifications outlives the connection.
        let disconnected = self.adapter.events().await.ok()?.any(move |event| {
            ready(matches!(event, CentralEvent::DeviceDisconnected(other) if other == id))
        });
        if cfg!(target_os = "linux") {
            // On Linux, only this call waits for the services of a device that has dialled us.
            peripheral.connect().await.ok()?;
        }
        peripheral.discover_services().await.ok()?;
        let mut characteristics = peripheral.characteristics().into_iter();
        let characteristic = characteristics
            .find(|one| (one.service_uuid, one.uuid) == (SERVICE, CHARACTERISTIC))?;
        let notifications = peripheral.notifications().await.ok()?;
        peripheral.subscribe(&characteristic).await.ok()?;
        let packets = notifications
            .filter_map(|one| ready((one.uuid == CHARACTERISTIC).then_some(one.value)));
        Some(Subscription {
            limit: payload_limit(peripheral.mtu()),
            remote: (peripheral, characteristic),
            notifications: packets.take_until(disconnected).boxed_local(),
        })
    }

    async fn write(&self, remote: &Self::Remote, packet: &[u8], confirm: bool) -> Option<()> {
        let (peripheral, characteristic) = remote;
        let kind = if confirm {
            WriteType::WithResponse
        } else {
            WriteType::WithoutResponse
        };
        peripheral.write(characteristic, packet, kind).await.ok()
    }

    /// Has no effect on a central: the peripheral library cannot disconnect one.
    async fn disconnect(&self, device: &str) {
        if let Some(peripheral) = self.peripheral(device).await {
            let _ = peripheral.disconnect().await;
        }
    }

    async fn close(&self) {
        self.server.close().await;
        let _ = self.adapter.stop_scan().await;
    }
}

impl Portable {
    async fn peripheral(&self, device: &str) -> Option<Peripheral> {
        let mut known = self.adapter.peripherals().await.ok()?.into_iter();
        known.find(|peripheral| device_name(&peripheral.id().to_string()) == device)
    }

    /// Describes a device, if it has the service.
    async fn scan_result(&self, id: &PeripheralId) -> Option<ScanResult> {
        let peripheral = self.adapter.peripheral(id).await.ok()?;
        let properties = peripheral.properties().await.ok()??;
        if !properties.services.contains(&SERVICE) {
            return None;
        }
        Some(ScanResult {
            device: device_name(&id.to_string()),
            rssi: properties.rssi,
            is_connected: peripheral.is_connected().await.ok()?,
        })
    }
}

/// Returns the last twelve hexadecimal digits of an id. The two libraries spell a device's id
/// differently, but both end with its address, or on macOS with its UUID.
fn device_name(id: &str) -> String {
    let mut digits = id.to_ascii_lowercase();
    digits.retain(|c| c.is_ascii_hexdigit());
    digits.split_off(digits.len().saturating_sub(12))
}

/// Returns the device whose advertisement has caused `event`.
fn advertiser(event: CentralEvent) -> Option<PeripheralId> {
    match event {
        CentralEvent::DeviceDiscovered(id)
        | CentralEvent::DeviceUpdated(id)
        | CentralEvent::RssiUpdate { id, .. }
        | CentralEvent::ServicesAdvertisement { id, .. } => Some(id),
        _ => None,
    }
}

fn to_cause(action: &'static str, error: btleplug::Error) -> Cause {
    match error {
        btleplug::Error::PermissionDenied => Cause::Denied,
        btleplug::Error::NoAdapterAvailable => Cause::NoAdapter,
        error => Cause::Failed {
            action,
            why: error.to_string(),
        },
    }
}
