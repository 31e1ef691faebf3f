#!/bin/sh
# Deletes a former node's keys to Kubernetes, and archives its static pods. kubelet then starts no pod and registers no
# Node after a boot. The remaining masters have the same CA keys, and nothing could revoke these.
set -eu
pods=/etc/kubernetes/manifests folder=/etc/kubernetes/retired-$(date -u +%Y%m%dT%H%M%SZ)
mkdir -p "$folder" $pods
for pod in $pods/kube-apiserver.yaml $pods/kube-controller-manager.yaml $pods/kube-scheduler.yaml; do
    [ ! -e "$pod" ] || mv "$pod" "$folder"
done
# Its backups hold the same keys, and its own key opens them.
[ ! -d /run/systemd/system ] || systemctl stop 'quorate-backup.*'
for place in /etc/kubernetes/ /var/lib/kubelet/pki/ /var/lib/quorate/kubernetes/; do
    [ -d $place ] || continue
    # Private keys, kubeconfigs, and the keys of the Secrets, also in kubeadm's copies.
    find $place -xdev -type f -exec grep -qE 'PRIVATE KEY|^ *"?(client-key(-data)?|token)"?:|EncryptionConfiguration' {} \; \
        -exec shred --force --iterations=1 --remove {} +
done
rm -f /etc/kubernetes/kubelet.conf /var/lib/kubelet/pki/*-current.pem /var/lib/quorate/backup.key*
sync /etc/kubernetes/ $pods "$folder"
