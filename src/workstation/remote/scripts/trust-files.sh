#!/bin/sh
for file in /var/lib/quorate/trust/*.yaml; do [ -e "$file" ] || continue
printf '%s\0' "${file##*/}"; cat "$file"; printf '\0'; cat "$file.sig"; printf '\0'; done
