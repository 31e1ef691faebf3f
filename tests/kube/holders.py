"""Ask twenty times a second which hosts hold an address: holders.py LINK ADDRESS.

Each ARP request is broadcast from a new hardware address, so the answers to one request are those
sent to that address. Appends "REQUEST HOST TIME" to the file `holders` for each answer.
"""

import itertools
import select
import socket
import sys
import time

ARP = 0x0806
PAUSE_S = 0.05
PREFIX = b"\x02\x71"
HEADER = bytes.fromhex("0806 0001 0800 06 04")
REQUEST, REPLY = b"\x00\x01", b"\x00\x02"


def ask(link: str, address: bytes) -> None:
    wire = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ARP))
    wire.bind((link, ARP))
    # PACKET_ADD_MEMBERSHIP with PACKET_MR_PROMISC: the answers go to addresses that no link has.
    index = socket.if_nametoindex(link).to_bytes(4, sys.byteorder)
    wire.setsockopt(263, 1, index + (1).to_bytes(2, sys.byteorder) + bytes(10))
    with open("holders", "a", encoding="ascii", buffering=1) as log:
        for number in itertools.count():
            # The frame's own source stays the same, so the bridge learns nothing and floods.
            asker = PREFIX + number.to_bytes(4, "big")
            body = REQUEST + asker + bytes(4 + 6) + address
            wire.send(b"\xff" * 6 + wire.getsockname()[4] + HEADER + body)
            until = time.monotonic() + PAUSE_S
            while select.select([wire], [], [], max(until - time.monotonic(), 0))[0]:
                frame = wire.recv(64)
                if frame[:2] == PREFIX and frame[20:22] == REPLY and frame[28:32] == address:
                    log.write(f"{frame[2:6].hex()} {frame[22:28].hex()} {time.time():.3f}\n")


if __name__ == "__main__":
    ask(sys.argv[1], socket.inet_aton(sys.argv[2]))
