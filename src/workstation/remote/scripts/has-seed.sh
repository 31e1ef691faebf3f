#!/bin/sh
for link in /dev/disk/by-label/*; do
    [ "${link##*/}" = QUORATE ] || [ -e "/run/quorate/collected/volume-${link##*/}/manifest.yaml" ] || continue
    case $(LC_ALL=C head -c0 "$link" 2>&1) in *'No medium'*) ;; *) exec echo true ;; esac
done; echo false
