# shellcheck shell=bash disable=SC2034
# Names and TPM settings of the encrypted /var.

# The initrd's boot-disk makes both links.
boot_disk=/dev/disk/bareos
volume=/dev/disk/bareos-luks
# With this file on its boot partition, a disk gets an encrypted /var.
encrypt_mark=loader/credentials/bareos.encrypt.cred
# No PCR values: with them, one firmware or dbx update would lock every master.
tpm_options=(--tpm2-device=auto --tpm2-pcrs= --tpm2-public-key-pcrs= --tpm2-pcrlock=)

# Succeeds if the TPM seals and unseals the key of a scratch volume.
tpm_works() (
    umask 077
    scratch=$(mktemp --directory --tmpdir=/run)
    trap 'rm -r "$scratch"' EXIT
    cd "$scratch" && truncate --size=20M volume && echo scratch >key &&
        cryptsetup luksFormat --batch-mode --pbkdf=pbkdf2 --pbkdf-force-iterations=1000 volume key &&
        systemd-cryptenroll --unlock-key-file=key "${tpm_options[@]}" volume
)

# Prints the name of this disk, as the console and the file of its recovery key show it.
disk_name() {
    cut --characters=1-8 /etc/machine-id
}
