#!/bin/sh
# shellcheck disable=SC2012
file=$(ls -dt /var/lib/quorate/etcd/snapshots/*.db 2>/dev/null | head -n 1)
[ -n "$file" ] || exec echo null
sum=$(sha256sum <"$file"); date -u -r "$file" "+[\"${sum%% *}\", \"%FT%TZ\"]"
