# shellcheck shell=bash disable=SC2034
# Names and TPM settings of the encrypted /var.

# The initrd's boot-disk makes both links.
boot_disk=/dev/disk/bareos
volume=/dev/disk/bareos-luks
# With this file on its boot partition, a disk gets an encrypted /var.
encrypt_mark=loader/credentials/bareos.encrypt.cred
# No PCR values: with them, one firmware or dbx update would lock every master.
tpm_options=(--tpm2-device=auto --tpm2-pcrs= --tpm2-public-key-pcrs= --tpm2-pcrlock=)

# Succeeds if the TPM seals and unseals the key of a scratch volume, and prints that volume's token.
tpm_seals() (
    umask 077
    scratch=$(mktemp --directory --tmpdir=/run)
    trap 'rm -r "$scratch"' EXIT
    cd "$scratch" && truncate --size=20M volume && echo scratch >key &&
        cryptsetup luksFormat --batch-mode --pbkdf=pbkdf2 --pbkdf-force-iterations=1000 volume key &&
        systemd-cryptenroll --unlock-key-file=key "${tpm_options[@]}" volume &&
        cryptsetup token export --token-id=0 volume
)

# Succeeds if, besides, power cuts cannot lock the TPM's storage key. systemd reuses a key that another system has left.
tpm_works() {
    local token bytes flags
    token=$(tpm_seals) || return
    # A serialised ESYS object: handle, name with its size, kind, and a TPM2B_PUBLIC. Bit 10 of its attributes is noDA.
    read -ra bytes <<<"$(sed -n 's/.*"tpm2_srk": *"\([^"]*\)".*/\1/p' <<<"$token" | tr -d "\\" | base64 --decode | od -An -v -tu1 -w4096)"
    flags=$((${bytes[5]:-0} + 18))
    ((${bytes[flags]:-0} & 4)) || { echo "another system has left its storage key in the TPM" >&2 && return 1; }
}

# Prints the name of this disk, as the console and the file of its recovery key show it.
disk_name() {
    cut --characters=1-8 /etc/machine-id
}
