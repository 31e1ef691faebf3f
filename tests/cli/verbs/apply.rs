//! `quorate apply --key` against stand-in masters. They run the workstation's shell commands below a folder each, accept
//! every delivery, and answer with the previous release's recorded status.

use super::releases::PREVIOUS;
use super::site::Site;

const SSH: &str = r#"#!/bin/bash
address=${*: -2:1} command=${*: -1} PATH=$SITE/bin:$PATH
cd "$SITE/m${address: -1}" 2>/dev/null || { echo "ssh: connect to host $address port 22: No route to host" >&2; exit 255; }
for place in /run/ /var/ /etc/; do command=${command//$place/.$place}; done
exec sh -c "$command"
"#;

const QUORATE: &str = r#"#!/bin/sh
case "$*" in
    --version) exec cat ../version ;;
    'receive --check'*) cat >/dev/null; exec date -u '+{"at": "%FT%T.%NZ"}' ;;
    receive) python3 -c 'import json, sys
delivery = json.load(sys.stdin)
for field, name in ("bundle", "node.pem"), ("signature", "manifest.yaml.sig"), ("manifest", "manifest.yaml"):
    if delivery[field]:
        open("run/quorate/drop/" + name, "w").write(delivery[field])'
        exec date -u '+{"at": "%FT%T.%NZ"}' ;;
    status*) ;;
    *) echo "error: unrecognized subcommand '$1'" >&2; exit 2 ;;
esac
current=var/lib/quorate/manifests/current
generation() { sed -n 's/^ *generation: \([0-9]*\).*/\1/p' "$1/manifest.yaml" | grep . || echo 0; } 2>/dev/null
[ -e deaf ] || [ "$(generation run/quorate/drop)" -le "$(generation $current)" ] || cp run/quorate/drop/manifest.yaml* $current
[ -e deaf ] || [ ! -e run/quorate/drop/node.pem ] || mv run/quorate/drop/node.pem var/lib/quorate/pki/node.crt
digest=$(sha256sum <$current/manifest.yaml | cut -c1-64)
sed "s/\(\"at\": *\"\)[^\"]*/\1$(date -u +%FT%T.%NZ)/; s/\(\"digest\": *\"\)[^\"]*/\1$digest/
    s/\(\"host\": *\"\)m1/\1${PWD##*/}/" ../status.json
"#;

const APPLY: &str = "quorate apply --skip-backup --key $SITE/key";

/// Returns a sealed cluster at generation 2, and a colleague's copy of the folder.
fn sealed() -> Site {
    let (site, checkout) = (Site::new(), env!("CARGO_MANIFEST_DIR"));
    site.write("script", SSH);
    site.write("master", QUORATE);
    let said = site.run(&format!(
        "install script ssh; install -D master bin/quorate; ln -s /bin/true bin/systemctl; echo quorate 0.7.0 >version
         tar -xOf '{checkout}/tests/releases/{PREVIOUS}/state.tar.gz' ./host/run/quorate/status.json >status.json
         ssh-keygen -q -t ed25519 -N '' -f key; quorate pki issue; quorate sign --key key
         for m in m1 m2 m3; do
             mkdir -p $m/run/quorate/drop; install -Dt $m/var/lib/quorate/manifests/current manifest.yaml*
             install -D pki/nodes/$m/node.pem $m/var/lib/quorate/pki/node.crt
         done
         {APPLY}; mkdir colleague; cp -a manifest.yaml* pki colleague"
    ));
    assert!(said.contains("generation 2 will seal"), "{said}");
    site
}

impl Site {
    fn fails(&self, code: u8, script: &str, text: &str) {
        let said = self.run(&format!("{script} || echo code $?."));
        assert!(said.contains(&format!("code {code}.")) && said.contains(text), "{script}: {said}");
    }

    /// Checks that every master has this file in force.
    fn runs(&self, file: &str, generation: u64) {
        self.run(&format!("for m in m?; do cmp {file} $m/var/lib/quorate/manifests/current/manifest.yaml; done"));
        self.run(&format!("grep 'generation: {generation} ' {file}"));
    }
}

#[test]
fn a_change_takes_one_command_with_the_previous_release_and_an_older_one_is_refused_first() {
    let site = sealed();
    site.run(
        "sed -i 's/renew: true/renew: false/' manifest.yaml; cp manifest.yaml edited; echo quorate 0.6.0 >version",
    );
    for command in
        [APPLY, "quorate apply --dry-run --unsigned", "quorate next", "quorate recover", "quorate kubernetes renew"]
    {
        site.fails(3, command, "m1 runs quorate 0.6.0; upgrade the cluster to 0.7.0 first");
    }
    site.runs("colleague/manifest.yaml", 2);
    site.run(&format!("cmp manifest.yaml edited; echo quorate 0.7.0 >version; {APPLY}"));
    site.runs("manifest.yaml", 3);
}

#[test]
fn a_correction_keeps_generation_1_and_seeds_that_skip_it_get_a_warning() {
    let site = Site::new();
    site.run("rmdir m?; ssh-keygen -q -t ed25519 -N '' -f key");
    site.fails(75, APPLY, "seeds/m1.iso  generation 1");
    site.run("sed -i 's/renew: true/renew: false/' manifest.yaml");
    site.fails(75, APPLY, "seeds/m1.iso  generation 1");
    site.run("sed -i 's/generation: 1/generation: 2/' manifest.yaml");
    site.fails(75, APPLY, "set 'generation: 1' in 'manifest.yaml', remove 'manifest.yaml.sig'");
    site.run("sed -i 's/generation: [23]/generation: 1/' manifest.yaml; rm manifest.yaml.sig");
    let said = site.run(&format!("{APPLY} || test $? = 75"));
    assert!(said.contains("seeds/m1.iso  generation 1") && !said.contains("earlier seed"), "{said}");
}

#[test]
fn a_trust_file_that_reaches_no_master_gets_a_warning_whose_remedy_works() {
    let site = Site::new();
    site.run(
        r#"rmdir m?; for key in key new; do ssh-keygen -q -t ed25519 -N '' -f $key; done
        echo "ops namespaces=\"quorate-manifest\" $(cat key.pub)" >allowed_signers
        printf 'kind: TrustRoot\nversion: 2\nsigners: |\n  ops %s\n' "$(cat new.pub)" >trust.yaml
        for key in key new; do quorate sign trust.yaml --trust-file --append --key $key; done"#,
    );
    site.fails(75, "quorate apply --trust trust.yaml --key new", "the trust file is not delivered");
    site.run("! grep -q TrustRoot seeds/m1.iso");
    let said = site.run(&format!("{APPLY} || test $? = 75; quorate verify --trust allowed_signers"));
    assert!(said.contains("seeds/m1.iso  generation 1") && !said.contains("trust file"), "{said}");
}

#[test]
fn a_file_that_breaks_a_newer_rule_is_not_applied_but_still_finds_the_masters() {
    let site = sealed();
    site.run(r#"echo "  host: { sshKeys: [$(sed s/NTE5AAAAI/NTE5AAABI/ key.pub)] }" >>manifest.yaml"#);
    site.fails(6, APPLY, "damaged");
    for command in ["status --all", "status --on m2"] {
        let said = site.run(&format!("quorate {command} || test $? != 6"));
        assert!(said.contains("m2") && !said.contains("damaged"), "{said}");
    }
    site.fails(2, "quorate turn --on m2", "m2: error: unrecognized subcommand 'turn'");
    site.run("quorate fetch; grep -q sshKeys manifest.yaml.before-*");
    site.runs("manifest.yaml", 2);
    site.fails(6, "echo '  [' >>manifest.yaml; quorate status --all", "correct 'manifest.yaml'");
}

#[test]
fn nothing_is_signed_without_a_change_or_without_consent_to_its_risk() {
    let site = sealed();
    site.run("echo '# a comment' >>manifest.yaml; quorate apply --skip-backup --key missing");
    site.run("sed -i 's/10.20.0.100/10.20.0.101/' manifest.yaml; cp manifest.yaml edited");
    site.fails(3, APPLY, "add --yes");
    site.run(&format!("{APPLY} --dry-run; cmp manifest.yaml edited; diff -r pki colleague/pki"));
    site.runs("colleague/manifest.yaml", 2);
    assert!(site.run(&format!("{APPLY} --yes")).contains("issued  m3"));
    site.runs("manifest.yaml", 3);
}

#[test]
fn an_outdated_or_rival_file_is_refused_until_it_is_fetched_or_forced() {
    let site = sealed();
    site.run("cp -a colleague rival; cd rival; quorate next");
    site.run(&format!("sed -i 's/pki: {{/& revoked: [5F3A],/' manifest.yaml; {APPLY} --yes"));
    for folder in ["colleague", "rival"] {
        for command in ["quorate next", &format!("{APPLY} --yes")] {
            site.fails(3, &format!("cd {folder}; {command}"), "5F3A is accepted again");
        }
    }
    site.run("cd rival; cp manifest.yaml mine; quorate fetch; cmp mine manifest.yaml.before-*; quorate apply");
    site.runs("rival/manifest.yaml", 3);
    site.run(&format!("cd colleague; {APPLY} --overwrite --yes"));
    site.runs("colleague/manifest.yaml", 4);
}

#[test]
fn a_delivery_under_way_keeps_a_rival_out_and_is_continued() {
    let site = sealed();
    site.run("touch m1/deaf m2/deaf m3/deaf; sed -i 's/renew: true/renew: false/' manifest.yaml");
    site.fails(75, &format!("{APPLY} --wait 0s"), "not every master");
    site.run("cd colleague; sed -i 's/name: prod/name: other/' manifest.yaml; cp manifest.yaml edited");
    site.fails(3, &format!("cd colleague; {APPLY}"), "another administrator is delivering");
    site.run(&format!("cmp colleague/manifest.yaml colleague/edited; rm m?/deaf; {APPLY}"));
    site.runs("manifest.yaml", 3);
}

#[test]
fn a_lost_ca_is_replaced_in_steps_and_never_at_once() {
    let site = sealed();
    site.run("rm -r pki");
    site.fails(2, "quorate pki issue", "quorate pki replace");
    site.run("cd colleague; rm -r pki; sed -i \"s/sha256:[0-9a-f]*/$(quorate pki init | grep -o 'sha256:[0-9a-f]*')/\" manifest.yaml");
    site.fails(3, &format!("cd colleague; {APPLY} --yes"), "--accept-ca-outage");
    site.fails(
        3,
        "cd colleague; quorate next; quorate pki issue; quorate sign --key ../key; quorate apply",
        "lose the quorum",
    );
    site.run("quorate pki replace");
    site.fails(3, "quorate pki replace", "does not have this manifest");
    assert!(site.run(&format!("{APPLY}; quorate pki replace; {APPLY}")).contains("issued  m1"));
    assert!(site.run("quorate pki replace").contains("step 3 of 3"));
}

#[test]
fn an_image_build_lists_the_files_of_its_own_version() {
    let site = Site::new();
    let said = site.run(&format!(
        "touch bareos_2.efi bareos_2.raw bareos_2.root.a.raw bareos_2.verity.b.raw bareos_2.1.raw bareos_2.1.root.c.raw
         '{}/image/checksums' . 2",
        env!("CARGO_MANIFEST_DIR")
    ));
    let checked = site.run("sha256sum --check bareos_2.SHA256SUMS");
    assert_eq!(checked, "bareos_2.efi: OK\nbareos_2.root.a.raw: OK\nbareos_2.verity.b.raw: OK\n");
    site.write("lines", said.split_once('\n').unwrap().1);
    site.run("cat lines >>manifest.yaml; quorate check manifest.yaml; grep $(sha256sum <bareos_2.SHA256SUMS | cut -c1-64) lines");
}

#[test]
fn poweroff_leaves_out_a_host_without_a_manifest() {
    let site = sealed();
    let said = site.run("rm -r m2/var; quorate poweroff --dry-run && exit 1; test $? = 8");
    assert!(said.contains("may not be m2") && said.matches("would power off").count() == 2, "{said}");
}
