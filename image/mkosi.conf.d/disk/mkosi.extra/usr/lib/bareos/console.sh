# shellcheck shell=bash

# Copies standard input to the screen and to the serial console; /dev/console is only one of them.
to_consoles() {
    local names
    read -ra names </sys/class/tty/console/active
    tee "${names[@]/#//dev/}" || true
}
