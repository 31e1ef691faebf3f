#!/bin/sh
[ -e "$0" ] && [ "$(sha256sum <"$0")" = "$1  -" ] && echo true || echo false
