#!/bin/sh
umask 022; mkdir -p /etc/quorate/trust; cd /etc/quorate/trust || exit
cat >"$0.new"; sync "$0.new"; [ -e "$0" ] || ln "$0.new" "$0"; rm "$0.new"; sync .
