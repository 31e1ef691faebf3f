#!/bin/sh
# shellcheck disable=SC2016
ip neighbour flush to "$0"
timeout 3 bash -c ': </dev/tcp/$0/9' "$0" 2>/dev/null
ip neighbour show "$0" | grep -q REACHABLE && echo true || echo false
