# The line of 'quorate status --json' that shows this very manifest in force. A generation would also match another one.
quorate_in_force: >-
  "digest": "{{ lookup('ansible.builtin.file', quorate_manifest, rstrip=false) | hash('sha256') }}"
