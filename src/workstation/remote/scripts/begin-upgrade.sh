#!/bin/sh
note=/var/lib/quorate/maintenance.json
[ ! -e $note ] || grep -qF "$0" $note || { echo "it is in maintenance; 'quorate turn' there says why" >&2; exit 75; }
exec quorate maintenance begin --wait=20s --reason "$0"
