#!/bin/sh
# shellcheck disable=SC2012
ls /var/lib/quorate/manifests/*/manifest.yaml 2>/dev/null | tail -n "+$(($0 + 1))" | head -n "$1" |
while read -r file; do cat "$file"; printf '\0'; done
