"""Virtual Bluetooth LE controllers for ble-vm.sh, made with Bumble.

Controller n, for n from 0 to 2, speaks HCI on 127.0.0.1:9300+n. They stand in a line: the ends
hear only the middle one.

All three hear a stand-in for a phone, which runs on Bumble's own host stack. It advertises
BitChat's service while the file `phone` in the working directory holds a number, its largest ATT
MTU. It notifies each write to its other subscribers, and prints the length of the write.
"""

import asyncio
import contextlib
from pathlib import Path

from bumble import gatt, hci, ll
from bumble.controller import Controller
from bumble.core import UUID, PhysicalTransport
from bumble.device import Connection, Device
from bumble.link import LocalLink
from bumble.transport import open_transport

SERVICE = "F47B5E2D-4A9E-4C5A-9B3F-8E1D2C3A4B5C"
CHARACTERISTIC = "A1B2C3D4-E5F6-4A5B-8C9D-0E1F2A3B4C5D"
ADVERTISING_INTERVAL_MS = 300


class Air(LocalLink):
    def send_advertising_pdu(self, sender: Controller, packet: ll.AdvertisingPdu) -> None:
        # Delivered at once, so that only the first controller to answer an advertisement connects.
        for other in self.controllers - {sender}:
            is_taken = isinstance(packet, ll.AdvInd) and not sender.le_legacy_advertiser.enabled
            if not is_taken and {sender.name, other.name} != {"0", "2"}:
                other.on_ll_advertising_pdu(packet)

    def send_acl_data(
        self, sender: Controller, to: hci.Address, transport: PhysicalTransport, data: bytes
    ) -> None:
        # Bumble names the sender's random address, but Linux connects with its public one.
        source = sender.le_connections[to].self_address
        if receiver := self.find_le_controller(to):
            asyncio.get_running_loop().call_soon(receiver.on_link_acl_data, source, transport, data)


class Radio(Controller):
    """Bumble's controller, completed where Linux needs more."""

    # Legacy advertising only, and only commands with a handler: Linux sends all that are offered.
    le_features = (
        hci.LeFeatureMask.LE_ENCRYPTION | hci.LeFeatureMask.PERIPHERAL_INITIATED_FEATURE_EXCHANGE
    )
    supported_commands = frozenset(
        code
        for code in Controller.supported_commands
        if hasattr(Controller, "on_" + hci.HCI_Command.command_name(code).lower())
        and code != hci.HCI_LE_READ_BUFFER_SIZE_V2_COMMAND
    )
    le_acl_data_packet_length = 251

    def on_hci_le_set_advertising_enable_command(self, command: hci.HCI_Command) -> object:
        self.le_legacy_advertiser.advertising_interval_min = ADVERTISING_INTERVAL_MS
        return super().on_hci_le_set_advertising_enable_command(command)

    def on_hci_le_create_connection_cancel_command(self, _: hci.HCI_Command) -> object:
        pending, self.pending_le_connection = self.pending_le_connection, None
        if pending is None:
            return hci.HCI_StatusReturnParameters(hci.HCI_ErrorCode.COMMAND_DISALLOWED_ERROR)
        cancelled = hci.HCI_LE_Connection_Complete_Event(
            status=hci.HCI_ErrorCode.UNKNOWN_CONNECTION_IDENTIFIER_ERROR,
            connection_handle=0,
            role=hci.Role.CENTRAL,
            peer_address_type=pending.peer_address_type,
            peer_address=pending.peer_address,
            connection_interval=0,
            peripheral_latency=0,
            supervision_timeout=0,
            central_clock_accuracy=0,
        )
        asyncio.get_running_loop().call_soon(self.send_hci_packet, cancelled)
        return hci.HCI_StatusReturnParameters(hci.HCI_ErrorCode.SUCCESS)

    def on_hci_reset_command(self, command: hci.HCI_Command) -> object:
        for connection in self.le_connections.values():
            timeout = hci.HCI_ErrorCode.CONNECTION_TIMEOUT_ERROR
            connection.send_ll_control_pdu(ll.TerminateInd(timeout))
        self.le_connections.clear()
        self.le_legacy_advertiser.stop()
        self.le_scan_enable = False
        self.pending_le_connection = None
        return super().on_hci_reset_command(command)


async def phone(air: Air) -> None:
    radio = Radio("phone", link=air)
    device = Device.with_hci("phone", hci.Address("F0:AA:02:00:00:99"), radio, radio)

    async def repeat(writer: Connection, packet: bytes) -> None:
        print(f"write {len(packet)}", flush=True)
        for other in list(device.connections.values()):
            if other is not writer:
                await device.notify_subscriber(other, characteristic, packet)

    can = gatt.Characteristic.Properties
    properties = can.NOTIFY | can.WRITE | can.WRITE_WITHOUT_RESPONSE
    value = gatt.CharacteristicValue(write=repeat)
    characteristic = gatt.Characteristic(CHARACTERISTIC, properties, "WRITEABLE", value)
    device.add_service(gatt.Service(SERVICE, [characteristic]))
    await device.power_on()
    # The flags, and one 128-bit service.
    advertisement = bytes([2, 1, 6, 17, 7]) + bytes(UUID(SERVICE))
    mtu = 0
    while True:
        previous, mtu = mtu, 0
        with contextlib.suppress(FileNotFoundError, ValueError):
            mtu = int(Path("phone").read_text())
        if mtu:
            device.gatt_server.max_mtu = mtu
        # A connection ends the advertisement.
        if mtu and not radio.le_legacy_advertiser.enabled:
            await device.start_advertising(advertising_data=advertisement)
        elif not mtu:
            radio.le_legacy_advertiser.stop()
            if previous:
                print("phone off", flush=True)
        await asyncio.sleep(0.3)


async def main() -> None:
    air = Air()
    async with contextlib.AsyncExitStack() as ports:
        for n in range(3):
            port = await open_transport(f"tcp-server:127.0.0.1:{9300 + n}")
            await ports.enter_async_context(port)
            Radio(str(n), port.source, port.sink, air, f"00:AA:02:00:00:{n:02X}")
        print("ready", flush=True)
        await phone(air)


asyncio.run(main())
