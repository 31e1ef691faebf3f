# Nothing but 'raw': an image such as BareOS has no Python.
- name: Ask this master whether it accepts the manifest
  ansible.builtin.raw: |
    set -e
    echo {{ {'manifest': lookup('ansible.builtin.file', quorate_manifest, rstrip=false),
             'signature': lookup('ansible.builtin.file', quorate_manifest ~ '.sig', rstrip=false)}
            | to_json | b64encode }} | base64 -d | quorate receive --check
    quorate --version
    quorate status --json || true
  check_mode: false
  register: quorate_before
  changed_when: ansible_check_mode and quorate_in_force not in quorate_before.stdout

- name: Drop the signed manifest
  ansible.builtin.raw: |
    set -e
    # The signature first: a manifest beside the signature of another one would be refused.
    put() {
      base64 -d >"/run/quorate/.$1"
      if cmp -s "/run/quorate/.$1" "/run/quorate/drop/$1"; then rm "/run/quorate/.$1"; return; fi
      mv "/run/quorate/.$1" "/run/quorate/drop/$1"
      echo "new: $1"
    }
    echo {{ lookup('ansible.builtin.file', quorate_manifest ~ '.sig', rstrip=false) | b64encode }} | put manifest.yaml.sig
    echo {{ lookup('ansible.builtin.file', quorate_manifest, rstrip=false) | b64encode }} | put manifest.yaml
  when: not ansible_check_mode
  register: quorate_dropped
  changed_when: "'new: ' in quorate_dropped.stdout"

- name: Bring every master to the manifest
  when: not ansible_check_mode
  block:
    - name: Wait until this master has converged to it
      ansible.builtin.raw: quorate status --json
      register: quorate_status
      changed_when: false
      until: quorate_status.rc == 0 and quorate_in_force in quorate_status.stdout
      delay: 5
      retries: "{{ (quorate_converges_within | int) // 5 }}"
  rescue:
    - name: Ask this master what is in the way
      ansible.builtin.raw: quorate status
      register: quorate_says
      changed_when: false
      failed_when: false
    - name: Say it
      ansible.builtin.fail:
        msg: "{{ quorate_says.stdout_lines }}"
