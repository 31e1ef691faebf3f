#!/bin/sh
cd /var/lib/quorate/etcd 2>/dev/null || exec echo '[null, false]'
time=null; [ ! -e reached.json ] || time=$(date -u -r reached.json '+"%FT%TZ"')
grep -qs '"joining"' member.json && echo "[$time, true]" || echo "[$time, false]"
