#!/bin/sh
systemctl start containerd || { echo "containerd does not start; see 'journalctl -u containerd'" >&2; exit 1; }
grep -qx 1 /proc/sys/net/ipv4/ip_forward || { echo "net.ipv4.ip_forward is 0; remove that setting from /etc/sysctl.d, and run 'sysctl --system'" >&2; exit 1; }
