# shellcheck shell=sh
# Stores standard input as the file $0, if it arrives with the SHA-256 digest $1. The file gets the mode $2.
umask 022
mkdir -p "${0%/*}"
umask 077
# The part of an interrupted upload must not fill the disk.
for part in "$0".part-*; do kill -0 "${part##*-}" 2>/dev/null || rm -f "$part"; done
part=$0.part-$$
# It syncs each block, so that etcd's log does not wait behind the whole file.
dd of="$part" bs=2M iflag=fullblock oflag=dsync status=none && [ "$(sha256sum <"$part")" = "$1  -" ] &&
    chmod "$2" "$part" && exec mv "$part" "$0"
rm -f "$part"
echo "${0##*/} did not arrive whole; check the free space in ${0%/*}" >&2
exit 1
