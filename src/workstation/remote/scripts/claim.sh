#!/bin/sh
exec 9>>"$0"; flock 9
read -r now _ </proc/uptime; now=${now%.*}
read -r end generation digest <"$0" || end=0
if [ "$end" -gt "$now" ] && [ "$generation" -ge "$1" ] && [ "$digest" != "$2" ]; then echo $((end - now)); exit; fi
echo "$((now + $3)) $1 $2" >"$0"; echo "$2 $4" >"$0.date"; echo null
