#!/bin/sh
# Shows how root's SSH keys stand: root-keys.sh REMOVED_KEY...
# It prints 'unread' if sshd would not let quorate's keys in, and 'file PATH' for each other file with a removed key.
set -u
own=/var/lib/quorate/ssh/root
PATH=$PATH:/usr/sbin
# A Match block may let root in only from the administrators' network.
from=$(echo "${SSH_CONNECTION:-}" | awk 'NF == 4 { print ",addr=" $1 ",laddr=" $3 ",lport=" $4 }')
settings=$(sshd -T -C "user=root$from" 2>/dev/null) || settings=
files=$(echo "$settings" | sed -n 's/^authorizedkeysfile //p')

# expanded USER HOME: prints the files that sshd reads for that account.
expanded() {
    for file in ${files:-.ssh/authorized_keys .ssh/authorized_keys2}; do
        case $file in /* | %h*) ;; *) file=%h/$file ;; esac
        echo "$file" | sed "s|%h|$2|g; s|%u|$1|g"
    done
}

if [ -e $own ] && [ -n "$settings" ]; then
    if ! expanded root ~root | xargs -d '\n' realpath --quiet | grep -qxF "$(realpath $own)" ||
        echo "$settings" | grep -qxE 'permitrootlogin (no|forced-commands-only)'; then
        echo unread
    fi
fi
[ $# -gt 0 ] || exit 0
getent passwd | while IFS=: read -r user _ _ _ _ home _; do expanded "$user" "$home"; done | sort -u | while read -r file; do
    if [ -f "$file" ] && grep -v '^[[:space:]]*#' "$file" | grep -qF -e "$(printf '%s\n' "$@")"; then echo "file $file"; fi
done
