#!/bin/sh
# Runs on the workstation. Prints a folder for the sockets of shared connections, and closes those when its input ends.
folder=$(mktemp -d /tmp/quorate-ssh.XXXXXX) || exit
echo "$folder"
cat >/dev/null
for socket in "$folder"/host-*; do [ ! -S "$socket" ] || ssh -F /dev/null -S "$socket" -O exit host; done
rm -r "$folder"
