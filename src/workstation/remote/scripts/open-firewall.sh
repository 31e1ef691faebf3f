#!/bin/sh
# Lets a host's firewall accept the cluster's traffic: open-firewall.sh ufw|firewalld API_PORT|none SOURCE...
set -eu
firewall=$1 port=$2
shift 2
both() { firewall-cmd "$@"; firewall-cmd --permanent "$@"; }
if [ "$firewall" = ufw ]; then
    for source; do ufw prepend allow from "$source" comment quorate; done
    for source; do case $source in */*) ufw route prepend allow from "$source" comment quorate ;; esac; done
    [ "$port" = none ] || ufw prepend allow "$port/tcp" comment quorate
else
    for source; do
        # firewalld's rules have no comments, so close-firewall.sh reads this record.
        install -d -m 700 /var/lib/quorate
        grep -qsxF "$source" /var/lib/quorate/admitted || echo "$source" >>/var/lib/quorate/admitted
        # A source has one zone, so one that the operator has placed gets a rule there.
        zone=$(firewall-cmd --get-zone-of-source="$source" 2>/dev/null) || zone=trusted
        case $zone,$source in
        trusted,*) both --zone=trusted --add-source="$source" ;;
        *:*) both --zone="$zone" --add-rich-rule="rule family=ipv6 source address=$source accept" ;;
        *) both --zone="$zone" --add-rich-rule="rule family=ipv4 source address=$source accept" ;;
        esac
    done
    [ "$port" != none ] || exit 0
    # Clients arrive in any zone. Sources that the operator drops or blocks stay shut out.
    zones=$(firewall-cmd --get-active-zones |
        awk '/^[^ ]/ { zone = $1 } $1 == "interfaces:" || ($1 == "sources:" && zone !~ /^(drop|block)$/) { print zone }')
    for zone in $(firewall-cmd --get-default-zone) $zones; do both --zone="$zone" --add-port="$port/tcp"; done
fi
