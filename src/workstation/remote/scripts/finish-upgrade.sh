#!/bin/sh
exec 9>/run/quorate-upgrade; flock 9
for unit in $0; do systemctl try-restart "$unit"; done
"$@" >/dev/null; systemctl stop quorate-etcd; quorate maintenance end >/dev/null
