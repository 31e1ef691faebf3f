#!/bin/sh
needed=$0 place=$1
[ "$(stat -Lc %d "$place")" != "$(stat -Lc %d /var/lib/quorate-etcd 2>/dev/null)" ] || needed=$((2 * needed))
missing=$((needed + 128 - $(df -B1M --output=avail "$place" | tail -n 1)))
[ $missing -le 0 ] || { echo "the backup and its restore do not fit; free $missing MiB in $place" >&2; exit 1; }
