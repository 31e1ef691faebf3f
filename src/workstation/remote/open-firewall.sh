#!/bin/sh
# Lets a host's firewall accept the cluster's traffic: open-firewall.sh ufw|firewalld API_PORT|none SOURCE...
set -eu
firewall=$1 port=$2
shift 2
both() { firewall-cmd --quiet "$@" && firewall-cmd --quiet --permanent "$@"; }
if [ "$firewall" = ufw ]; then
    for source; do ufw prepend allow from "$source" comment quorate; done
    for source; do case $source in */*) ufw route prepend allow from "$source" comment quorate ;; esac; done
    [ "$port" = none ] || ufw prepend allow "$port/tcp" comment quorate
else
    for source; do both --zone=trusted --add-source="$source"; done
    [ "$port" = none ] || both --add-port="$port/tcp"
fi
