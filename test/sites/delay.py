"""delay.py DEVICE MILLISECONDS: returns each packet of a TUN device to the kernel after a delay, as many kernels lack tc netem."""

import fcntl
import os
import select
import struct
import sys
import time
from collections import deque

TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x0001, 0x1000

name, delay = sys.argv[1].encode(), float(sys.argv[2]) / 1000
device = os.open("/dev/net/tun", os.O_RDWR)
fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", name, IFF_TUN | IFF_NO_PI))
print("ready", flush=True)

waiting: deque[tuple[float, bytes]] = deque()
while True:
    timeout = max(0, waiting[0][0] - time.monotonic()) if waiting else None
    if select.select([device], [], [], timeout)[0]:
        waiting.append((time.monotonic() + delay, os.read(device, 65536)))
    while waiting and waiting[0][0] <= time.monotonic():
        os.write(device, waiting.popleft()[1])
