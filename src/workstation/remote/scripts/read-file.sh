#!/bin/sh
[ ! -e "$0" ] || cat "$0"
