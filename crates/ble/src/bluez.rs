//! The backend for Linux: BlueZ, over D-Bus.

mod adapter;
mod server;

use std::time::Duration;

use bluer::gatt::WriteOp;
use bluer::gatt::remote::{Characteristic, CharacteristicWriteRequest};
use bluer::{Address, Device, DiscoveryFilter, DiscoveryTransport};
use futures::{StreamExt, stream};

use self::adapter::{Watched, explain};
use self::server::Server;
use crate::backend::{Backend, CHARACTERISTIC, SERVICE, Sighting, Subscription};
use crate::error::Cause;
use crate::links::Links;

pub(crate) struct BlueZ {
    watched: Watched,
    server: Server,
}

impl Backend for BlueZ {
    type Remote = Characteristic;

    async fn open(adapter: Option<&str>, links: &Links) -> Result<Self, Cause> {
        let watched = Watched::open(adapter).await?;
        let filter = DiscoveryFilter {
            uuids: [SERVICE].into(),
            transport: DiscoveryTransport::Le,
            ..Default::default()
        };
        let filtered = watched.adapter.set_discovery_filter(filter).await;
        filtered.map_err(|error| explain("scan", error))?;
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

    async fn scan(&self, window: Duration) -> Result<Vec<Sighting>, Cause> {
        let adapter = &self.watched.adapter;
        let failed = |error| explain("scan", error);
        // BlueZ forgets signal strengths when the scan ends, so they are read before that.
        let _scanning = adapter.discover_devices().await.map_err(failed)?;
        tokio::time::sleep(window).await;
        let mut sightings = Vec::new();
        for address in adapter.device_addresses().await.map_err(failed)? {
            sightings.extend(self.sighting(address).await);
        }
        Ok(sightings)
    }

    async fn connect(&self, device: &str) -> Option<()> {
        self.device(device)?.connect().await.ok()
    }

    async fn subscribe(&self, device: &str) -> Option<Subscription<Characteristic>> {
        let remote = characteristic(&self.device(device)?).await?;
        let socket = remote.notify_io().await.ok()?;
        let att_mtu = socket.mtu();
        // BlueZ closes the socket when the connection or the remote service ends.
        let notifications = stream::unfold(socket, |socket| async {
            let packet = socket.recv().await.ok()?;
            (!packet.is_empty()).then_some((packet, socket))
        });
        Some(Subscription {
            remote,
            att_mtu,
            notifications: notifications.boxed_local(),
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
            let _ = device.disconnect().await;
        }
    }
}

impl BlueZ {
    fn device(&self, address: &str) -> Option<Device> {
        self.watched.adapter.device(address.parse().ok()?).ok()
    }

    /// Describes a device that BlueZ knows, if it has the service.
    async fn sighting(&self, address: Address) -> Option<Sighting> {
        let device = self.watched.adapter.device(address).ok()?;
        if !device.uuids().await.ok()??.contains(&SERVICE) {
            return None;
        }
        Some(Sighting {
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
