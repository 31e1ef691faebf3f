#!/bin/sh
systemctl mask --runtime --quiet quorate-reconcile.service quorate-kubernetes.service quorate-fallback.service
systemctl stop 'quorate-*.timer' 'quorate-*.path'
systemctl stop 'quorate-reconcile.*' 'quorate-firstboot.*' 'quorate-kubernetes.*'
systemctl stop 'quorate-handover.*'
