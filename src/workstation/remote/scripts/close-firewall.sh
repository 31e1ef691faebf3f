#!/bin/sh
# Removes the rules that open-firewall.sh has added for former hosts: close-firewall.sh ADDRESS...
set -eu
record=/var/lib/quorate/admitted
both() { firewall-cmd "$@"; firewall-cmd --permanent "$@"; }
for source; do
    # ufw stores the comment 'quorate' in hexadecimal. A rule without it is the operator's.
    if grep -qsF " any $source in comment=71756f72617465" /etc/ufw/user*.rules; then
        ufw delete allow from "$source" comment quorate
    fi
    grep -qsxF "$source" $record || continue
    zone=$(firewall-cmd --get-zone-of-source="$source" 2>/dev/null) || zone=trusted
    case $zone,$source in
    trusted,*) both --zone=trusted --remove-source="$source" ;;
    *:*) both --zone="$zone" --remove-rich-rule="rule family=ipv6 source address=$source accept" ;;
    *) both --zone="$zone" --remove-rich-rule="rule family=ipv4 source address=$source accept" ;;
    esac
    sed -i "/^$source\$/d" $record
done
