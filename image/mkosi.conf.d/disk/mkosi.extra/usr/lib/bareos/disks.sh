# shellcheck shell=bash
# The installer's facts about disks, and its choice of one where no person answers.

property() {
    lsblk --nodeps --noheadings --raw --bytes --output "$1" "$2"
}

# Prints the modules that drive a disk and are missing from the initrd. Built-in drivers have no 'initstate'.
missing_drivers() {
    local device module
    device=$(realpath "/sys/block/$1")
    while [ -n "$device" ]; do
        if [ -e "$device/driver/module/initstate" ]; then
            module=$(basename "$(realpath "$device/driver/module")")
            grep --quiet "^$module\.ko" /run/bareos-initrd-drivers || echo "$module"
        fi
        device=${device%/*}
    done
}

# Prints the disks that hold an installation of BareOS.
installations() {
    lsblk --noheadings --raw --output PKNAME,PARTLABEL | sed -nE "s/ (quorate-var|bareos_.*)$//p" | sort --unique
}

# content DEVICE BYTES: prints 'blank', 'data' or 'unreadable'. A disk is blank if both ends hold only zeros or only ones.
# RAID controllers initialise 8 MB there. Random bytes count as data, because a volume may be encrypted without a header.
content() {
    local signatures start edge=$(($2 < 8000000 ? $2 : 8000000))
    signatures=$(wipefs --no-act "$1") || { echo unreadable && return; }
    [ -z "$signatures" ] || { echo data && return; }
    for start in 0 $(($2 - edge)); do
        cmp --silent --bytes=$edge --ignore-initial=$start:0 "$1" /dev/zero ||
            cmp --silent --bytes=$edge --ignore-initial=$start:0 "$1" <(tr '\0' '\377' </dev/zero) || case $? in
        1) echo data && return ;;
        *) echo unreadable && return ;;
        esac
    done
    echo blank
}

# survey MEDIUM: prints 'NAME BYTES CONTENT LINK...' for each other disk that can be written.
survey() {
    local name bytes kind holds
    lsblk --nodeps --noheadings --raw --bytes --output NAME,SIZE,TYPE,RO | while read -r name bytes kind; do
        [[ $name != "$1" && $kind = 'disk 0' && $bytes -gt 0 ]] || continue
        holds=$(content "/dev/$name" "$bytes")
        [[ " $(installations | xargs) " != *" $name "* ]] || holds=bareos
        echo "$name $bytes $holds $(udevadm info --query=symlink --root "/dev/$name")"
    done
}

# choose SELECTOR GIB: reads a survey, and prints the one disk to install on. If it fails, it prints the reason.
choose() {
    local name bytes holds rest links link names=() size found
    while read -r name bytes holds rest; do
        # A medium that stays attached must not fill the next disk at each boot.
        [ "$holds" != bareos ] || { echo "$name holds BareOS already. Detach this medium to boot it." && return 1; }
        if [ "$1" = auto ]; then
            [[ $holds != data && $bytes -ge $(($2 << 30)) ]] || continue
        else
            read -ra links <<<"$rest"
            for link in "${links[@]}" ''; do
                # shellcheck disable=SC2053 # The selector is a pattern.
                [[ $link != $1 ]] || break
            done
            [ -n "$link" ] || continue
        fi
        names+=("$name") size=$bytes found=$holds
    done
    case ${#names[@]},$1 in
    0,auto) echo "No blank disk has at least $2 GiB. Add one, or zero one: a RAID initialisation, or 'shred -n 0 -z DEVICE'." ;;
    0,*) echo "No disk matches $1. Build the medium with another UNATTENDED." ;;
    1,*)
        [ "$found" != unreadable ] || { echo "${names[0]} cannot be read. Replace it." && return 1; }
        [ "$found" = blank ] || { echo "${names[0]} holds data. Zero it: a RAID initialisation, or 'shred -n 0 -z DEVICE'." && return 1; }
        [ "$size" -ge $(($2 << 30)) ] || { echo "${names[0]} is smaller than $2 GiB. Select a larger disk." && return 1; }
        echo "${names[0]}" && return
        ;;
    *) echo "Several disks fit: ${names[*]}. Build the medium with UNATTENDED=/dev/disk/by-path/NAME." ;;
    esac
    return 1
}
