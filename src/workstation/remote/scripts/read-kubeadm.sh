#!/bin/sh
case $(kubeadm version -o short) in "$0"*) cat "$(command -v kubeadm)" ;; esac
