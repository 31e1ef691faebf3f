#!/bin/sh
member=/var/lib/etcd/member; [ -e $member ] || member=/var/lib/quorate-etcd/member
set -- $member/wal/*.wal; [ -s "$1" ] && [ -s $member/snap/db ] && echo true || echo false
