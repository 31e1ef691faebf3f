#!/bin/sh
mkdir -p "${0%/*}" && cat >>"$0" && sync "$0"
