#!/bin/sh
# Runs on the workstation. Prints a folder for the sockets of shared connections, and closes those when its input ends.
# With the argument 'true', and unless the user's agent has keys, it runs an agent there for that time.
folder=$(mktemp -d /tmp/quorate-ssh.XXXXXX) || exit
[ "$0" = false ] || ssh-add -l >/dev/null || eval "$(ssh-agent -s -a "$folder/agent")" >/dev/null
echo "$folder"
cat >/dev/null
[ ! -S "$folder/agent" ] || ssh-agent -k >/dev/null
for socket in "$folder"/host-*; do [ ! -S "$socket" ] || ssh -F /dev/null -S "$socket" -O exit host; done
rm -r "$folder"
