#!/bin/sh
grep -sqxF "$0" /var/lib/quorate/worker || { echo "that host is not known to be this worker" >&2; exit 1; }
