#!/bin/sh
command -v quorate >/dev/null || exec echo null; exec quorate kubernetes worker
