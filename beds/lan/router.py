"""router.py INSIDE OUTSIDE: a router at the address INSIDE that forwards ports when it is asked to.

It speaks as much of UPnP's Internet Gateway Device as that takes, and forwards with nft (table
`home`, chain `pre`). Each wish is a line of its output, with what is forwarded then. With OUTSIDE
`none` it refuses everything.
"""

import re
import socket
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

PORT = 5000
SERVICE = "urn:schemas-upnp-org:service:WANIPConnection:1"
DEVICE = "urn:schemas-upnp-org:device:InternetGatewayDevice:1"
MAPPING = ["NewRemoteHost", "NewExternalPort", "NewProtocol"]
ACTIONS = {
    "GetExternalIPAddress": ["NewExternalIPAddress"],
    "AddPortMapping": [
        *MAPPING,
        "NewInternalPort",
        "NewInternalClient",
        "NewEnabled",
        "NewPortMappingDescription",
        "NewLeaseDuration",
    ],
    "DeletePortMapping": MAPPING,
}

inside, outside = sys.argv[1], sys.argv[2]
forwards: dict[tuple[str, str], str] = {}


def description() -> str:
    service = (
        f"<service><serviceType>{SERVICE}</serviceType><serviceId>wan</serviceId>"
        "<SCPDURL>/actions</SCPDURL><controlURL>/control</controlURL></service>"
    )
    return (
        '<root xmlns="urn:schemas-upnp-org:device-1-0"><device>'
        f"<deviceType>{DEVICE}</deviceType><serviceList>{service}</serviceList></device></root>"
    )


def actions() -> str:
    def action(name: str, arguments: list[str]) -> str:
        listed = "".join(f"<argument><name>{one}</name></argument>" for one in arguments)
        return f"<action><name>{name}</name><argumentList>{listed}</argumentList></action>"

    listed = "".join(action(*one) for one in ACTIONS.items())
    return f"<scpd><actionList>{listed}</actionList></scpd>"


def forward() -> None:
    """Has the system forward what is wished, and nothing else."""
    rules = ["flush chain ip home pre"]
    for (protocol, port), target in forwards.items():
        match = f'iifname "wan" {protocol} dport {port}'
        rules.append(f"add rule ip home pre {match} dnat to {target}")
    subprocess.run(["nft", "-f", "-"], input="\n".join(rules), text=True, check=True)


class Control(BaseHTTPRequestHandler):
    """Its description, and the wishes that it hears."""

    def do_GET(self) -> None:
        self.answer(200, actions() if self.path == "/actions" else description())

    def do_POST(self) -> None:
        action = self.headers["SOAPAction"].strip('"').split("#")[1]
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        wish = dict(re.findall(r"<(New\w+)>([^<]*)</", body))
        if outside == "none":
            print(action, "refused", flush=True)
            return self.refuse(606, "Action not authorized")
        if action == "GetGenericPortMappingEntry":
            return self.refuse(401, "Invalid Action")
        told = ""
        if action == "GetExternalIPAddress":
            told = f"<NewExternalIPAddress>{outside}</NewExternalIPAddress>"
        else:
            key = (wish["NewProtocol"].lower(), wish["NewExternalPort"])
            if action == "DeletePortMapping":
                forwards.pop(key, None)
            elif wish["NewInternalClient"] != self.client_address[0]:
                return self.refuse(718, "for somebody else")
            else:
                forwards[key] = f"{wish['NewInternalClient']}:{wish['NewInternalPort']}"
            forward()
        print(action, sorted(forwards), flush=True)
        self.answer(200, f'<u:{action}Response xmlns:u="{SERVICE}">{told}</u:{action}Response>')

    def refuse(self, code: int, why: str) -> None:
        error = f"<errorCode>{code}</errorCode><errorDescription>{why}</errorDescription>"
        self.answer(500, f"<s:Fault><detail><UPnPError>{error}</UPnPError></detail></s:Fault>")

    def answer(self, status: int, text: str) -> None:
        if self.command == "POST":
            envelope = 'xmlns:s="http://schemas.xmlsoap.org/soap/envelope/"'
            text = f"<s:Envelope {envelope}><s:Body>{text}</s:Body></s:Envelope>"
        self.send_response(status)
        self.send_header("Content-Length", str(len(text.encode())))
        self.end_headers()
        self.wfile.write(text.encode())

    def log_message(self, *_: object) -> None:
        """Says nothing of requests: the wishes are told above."""


def be_found() -> None:
    """Answers who searches the network for a router (SSDP)."""
    group = socket.inet_aton("239.255.255.250") + socket.inet_aton(inside)
    ear = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    ear.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, group)
    ear.bind(("", 1900))
    mouth = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    mouth.bind((inside, 0))
    print("ready", flush=True)
    while True:
        question, who = ear.recvfrom(2048)
        if DEVICE.encode() in question:
            print("searched", flush=True)
            answer = f"HTTP/1.1 200 OK\r\nST: {DEVICE}\r\nLOCATION: http://{inside}:{PORT}/\r\n\r\n"
            mouth.sendto(answer.encode(), who)


server = ThreadingHTTPServer((inside, PORT), Control)
threading.Thread(target=server.serve_forever, daemon=True).start()
be_found()
