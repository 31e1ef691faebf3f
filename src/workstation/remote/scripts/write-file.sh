#!/bin/sh
umask 077 && cat >"$0.new" && mv "$0.new" "$0" && date -u '+"%FT%T.%NZ"'
