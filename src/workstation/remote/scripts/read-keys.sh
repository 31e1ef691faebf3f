#!/bin/sh
part() { for file; do [ ! -e "$file" ] || cat "$file"; echo; done; printf '\0'; }
part /var/lib/quorate/pki/*.crt
part /run/quorate/etcd/node.crt /run/quorate/apiserver/*.crt /etc/kubernetes/pki/apiserver-etcd-client.crt
[ ! -e /var/lib/quorate/pki/enrolled ] || echo enrolled; part
if [ -e /run/bareos/encrypted ]; then echo encrypted; part /var/lib/bareos/recovery-key.saved; else part; fi
part "$1.date"; quorate --version 2>/dev/null || true; part
for file in /usr/lib/quorate/trust/allowed_signers /usr/lib/quorate/trust/policy.yaml /var/lib/quorate/trust/*.yaml*; do
    [ ! -f "$file" ] || echo "${file##*/} $(base64 --wrap=0 "$file")"
done; part
sed -n 's/^### tuple ### allow any any [^ ]* any \([^ /]*\) in comment=71756f72617465$/\1/p' /etc/ufw/user*.rules 2>/dev/null || true
part /var/lib/quorate/admitted; part "$0"
