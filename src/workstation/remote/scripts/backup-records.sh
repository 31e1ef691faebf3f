#!/bin/sh
for file in "$0"/*.age; do [ ! -e "${file%.age}.json" ] || { cat "${file%.age}.json"; printf '\0'; }; done
