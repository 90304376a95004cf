//! The peripheral role with `ble-peripheral-rust`: the GATT service and its advertisement.

use std::error::Error as _;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ble_peripheral_rust::error::{Error, ErrorType};
use ble_peripheral_rust::gatt::characteristic::Characteristic;
use ble_peripheral_rust::gatt::peripheral_event::{
    PeripheralEvent, ReadRequestResponse, RequestResponse, WriteRequestResponse,
};
use ble_peripheral_rust::gatt::properties::CharacteristicProperty;
use ble_peripheral_rust::gatt::service::Service;
use ble_peripheral_rust::{Peripheral, PeripheralImpl};
use tokio::sync::{Mutex, mpsc};
use tokio::time::sleep;

use super::device_name;
use crate::backend::{ASSUMED_LIMIT, CHARACTERISTIC, HEALTH_INTERVAL, MAX_PAYLOAD, SERVICE};
use crate::error::Cause;
use crate::links::Links;

/// On macOS the library works only for the first `Peripheral` of a process, and spins if that one
/// is dropped. It is therefore kept.
static SHARED_SERVER: OnceLock<Server> = OnceLock::new();

#[derive(Clone)]
pub(super) struct Server {
    gatt: Arc<Mutex<Gatt>>,
    events: Arc<Mutex<mpsc::Receiver<PeripheralEvent>>>,
}

struct Gatt {
    peripheral: Peripheral,
    /// The library cannot remove a service, so it is added only once.
    has_service: bool,
}

impl Server {
    /// Opens the default adapter, which must be powered.
    pub(super) async fn open() -> Result<Self, Cause> {
        let server = match SHARED_SERVER.get() {
            Some(kept) => kept.clone(),
            None => Self::new().await?,
        };
        if cfg!(target_os = "macos") {
            SHARED_SERVER.get_or_init(|| server.clone());
        }
        // Discard stale events that arrived while the server was not running.
        while (server.events.try_lock()).is_ok_and(|mut events| events.try_recv().is_ok()) {}
        // macOS reports the adapter as off until it has learnt its state.
        for _ in 0..20 {
            if server.check_power().await.is_ok() {
                break;
            }
            sleep(Duration::from_millis(100)).await;
        }
        server.check_power().await?;
        Ok(server)
    }

    async fn new() -> Result<Self, Cause> {
        let (sender, events) = mpsc::channel(256);
        let peripheral = Peripheral::new(sender).await;
        let gatt = Gatt {
            peripheral: peripheral.map_err(|error| to_cause("open the adapter", &error))?,
            has_service: false,
        };
        Ok(Self {
            gatt: Arc::new(Mutex::new(gatt)),
            events: Arc::new(Mutex::new(events)),
        })
    }

    pub(super) async fn advertise(&self) -> Result<(), Cause> {
        let mut gatt = self.gatt.lock().await;
        if !gatt.has_service {
            let added = gatt.peripheral.add_service(&service()).await;
            added.map_err(|error| to_cause("publish a service", &error))?;
            gatt.has_service = true;
        }
        // No name: it would identify the machine.
        let started = gatt.peripheral.start_advertising("", &[SERVICE]).await;
        started.map_err(|error| to_cause("advertise", &error))
    }

    /// Serves centrals until the adapter fails, and returns why it did.
    pub(super) async fn serve(&self, links: &Links) -> Cause {
        let serving = async {
            let mut events = self.events.lock().await;
            loop {
                match events.recv().await {
                    Some(PeripheralEvent::StateUpdate { is_powered: false }) => return Cause::Off,
                    Some(event) => handle(event, links),
                    None => return Cause::Restarted,
                }
            }
        };
        let checking = async {
            loop {
                sleep(HEALTH_INTERVAL).await;
                if let Err(cause) = self.check_power().await {
                    return cause;
                }
            }
        };
        tokio::select! {
            cause = serving => cause,
            cause = checking => cause,
        }
    }

    pub(super) async fn notify(&self, packet: Vec<u8>) {
        let peripheral = &mut self.gatt.lock().await.peripheral;
        let _ = peripheral
            .update_characteristic(CHARACTERISTIC, packet)
            .await;
    }

    pub(super) async fn close(&self) {
        let _ = self.gatt.lock().await.peripheral.stop_advertising().await;
    }

    async fn check_power(&self) -> Result<(), Cause> {
        match self.gatt.lock().await.peripheral.is_powered().await {
            Ok(true) => Ok(()),
            Ok(false) => Err(Cause::Off),
            // The library first looks for the adapter here, and its error does not name the cause.
            Err(_) if cfg!(windows) => Err(Cause::NoAdapter),
            Err(error) => Err(to_cause("read the adapter's state", &error)),
        }
    }
}

fn service() -> Service {
    use CharacteristicProperty::{Notify, Read, Write, WriteWithoutResponse};
    let characteristic = Characteristic {
        uuid: CHARACTERISTIC,
        properties: vec![Read, Write, WriteWithoutResponse, Notify],
        ..Default::default()
    };
    Service {
        uuid: SERVICE,
        primary: true,
        characteristics: vec![characteristic],
    }
}

fn handle(event: PeripheralEvent, links: &Links) {
    let mut links = links.lock();
    match event {
        PeripheralEvent::WriteRequest {
            request,
            value,
            offset,
            responder,
        } => {
            let response = if offset == 0 {
                // The library does not report the MTU, but a long write proves a large one.
                let limit = value.len().clamp(ASSUMED_LIMIT, MAX_PAYLOAD);
                links.written(&device_name(&request.client), limit, value.into());
                RequestResponse::Success
            } else {
                RequestResponse::InvalidOffset
            };
            let _ = responder.send(WriteRequestResponse { response });
        }
        PeripheralEvent::ReadRequest { responder, .. } => {
            let _ = responder.send(ReadRequestResponse {
                value: Vec::new(),
                response: RequestResponse::Success,
            });
        }
        PeripheralEvent::CharacteristicSubscriptionUpdate {
            request,
            subscribed,
        } => {
            if !subscribed && let Some(link) = links.find(&device_name(&request.client)) {
                links.close(link);
            }
        }
        PeripheralEvent::StateUpdate { .. } => {}
    }
}

fn to_cause(action: &'static str, error: &Error) -> Cause {
    if let Some(ErrorType::PermissionDenied) = error.source().and_then(|kind| kind.downcast_ref()) {
        return Cause::Denied;
    }
    // The library's text spans several lines.
    let text = error.to_string();
    let why = text.split_whitespace().collect::<Vec<_>>().join(" ");
    Cause::Failed { action, why }
}
