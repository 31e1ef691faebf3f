"""A tagged switch port: trunk.py VLAN.

Relays frames between the taps 'tagged' and 'plain', and adds or removes the tag. It needs no VLAN support in the kernel.
"""

import fcntl
import os
import select
import struct
import sys

TUNSETIFF = 0x400454CA
IFF_TAP_NO_PI = 0x1002


def tap(name):
    device = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", name, IFF_TAP_NO_PI))
    return device


tag = struct.pack("!HH", 0x8100, int(sys.argv[1]))
tagged, plain = tap(b"tagged"), tap(b"plain")
while ready := select.select([tagged, plain], [], [], 900)[0]:
    frame = os.read(ready[0], 65536)
    if ready[0] == plain:
        os.write(tagged, frame[:12] + tag + frame[12:])
    elif frame[12:16] == tag:
        os.write(plain, frame[:12] + frame[16:])
