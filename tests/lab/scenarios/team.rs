//! Two administrators who share only the manifest and the CA, against real etcd.

use super::servers::{HEALTHY, form, seeded};
use super::workstation::install;
use crate::harness::Lab;
use crate::harness::master::Master;
use crate::harness::workstation::{Workstation, blocks};
use anyhow::{Result, ensure};

const APPLY: &str = "quorate apply --key ~/.ssh/id_ed25519 --yes";
/// Each enters a folder and brings its manifest up to date.
const FIRST: &str = "quorate fetch";
const SECOND: &str = "cd second; quorate fetch";

/// Returns how many writes with the two certificates in `kept/NAME` these masters accept.
fn writes(desk: &Workstation, name: &str, masters: &[Master]) -> Result<usize> {
    let mut script = String::new();
    for [certificate, key] in [["node.pem"; 2], ["apiserver-etcd-client.crt", "apiserver-etcd-client.key"]] {
        for Master { address, .. } in masters {
            script += &format!(
                "etcdctl --cert {certificate} --key {key} --cacert /run/quorate/etcd/ca.crt \
                 --endpoints https://{address}:2379 put by {name} & "
            );
        }
    }
    let answer =
        desk.run(&format!("tar -C kept/{name} -c . | ssh root@10.20.0.11 'cd /var/tmp; tar -x; {script} wait'"))?;
    Ok(answer.lines().filter(|line| *line == "OK").count())
}

/// Copies a master's keys, which etcd accepts now.
fn keep(lab: &Lab, desk: &Workstation, name: &str) -> Result<()> {
    let address = name.replace('m', "10.20.0.1");
    desk.run(&format!("mkdir -p kept/{name}; scp -q root@{address}:/run/quorate/apiserver/*-client.* kept/{name}"))?;
    desk.copy_bundle(address, &format!("kept/{name}/node.pem"))?;
    ensure!(writes(desk, name, &lab.masters)? == 6, "etcd refuses {name} before its retirement");
    Ok(())
}

/// Replaces the third master, which is dead, by the machine `new`.
fn replace(lab: &mut Lab, desk: &mut Workstation, enter: &str, new: u8) -> Result<()> {
    let old = new - 1;
    let edit = format!(
        "sed -i '/\"m{old}\"/{{s/m{old}/m{new}/; s/0.1{old}/0.1{new}/; s/00:0{old}/00:0{new}/}}' manifest.yaml"
    );
    desk.expect(&format!("{enter}; {edit}; {APPLY}"), 75, &format!("seeds/m{new}.iso"))?;
    lab.masters[2] = lab.new_master(new)?;
    install(lab, desk, &[2])
}

pub fn two_administrators_take_turns_and_etcd_refuses_every_retired_certificate(lab: &mut Lab) -> Result<()> {
    seeded(lab, |lab, desk| {
        form(lab, desk)?;
        desk.run(&format!("sed -i 's/^spec:/&\\n  api: {{ renew: true }}\\n  health: []/' manifest.yaml; {APPLY}"))?;
        desk.run(
            "mkdir -p second/pki; cp manifest.yaml second; cp pki/ca.key second/pki; ln -s ../seeds second/seeds",
        )?;
        ["m1", "m2", "m3"].iter().try_for_each(|name| keep(lab, desk, name))?;

        // Only the masters' own records are left to name m3's certificates.
        lab.masters[..2].iter().try_for_each(|it| it.must("rm", &["/var/lib/quorate/history.jsonl"]).map(drop))?;
        desk.await_output("ssh root@10.20.0.11 cat /var/lib/quorate/history.jsonl", "\"m3\"", 90)?;
        lab.masters[2].wipe()?;
        replace(lab, desk, SECOND, 4)?;
        desk.expect("cd second; quorate pki issue; quorate apply", 75, "not done: retired certificates of m3")?;
        desk.await_output("quorate status --on m4", "retired certificates of m3 still open etcd", 60)?;
        desk.expect(&format!("cd second; {APPLY}"), 0, "it revokes a retired certificate of m3")?;
        keep(lab, desk, "m4")?;

        // The first folder has never had m4's key, and gives it a certificate for the new VIP.
        desk.expect(&format!(r"{FIRST}; sed -i 's/0\.100/0.101/' manifest.yaml; {APPLY}"), 0, "m4  (the same keys)")?;
        desk.expect(&format!("{SECOND}; quorate pki issue --anew m2; {APPLY}"), 0, "retired certificate of m2")?;
        ensure!(writes(desk, "m1", &lab.masters)? + writes(desk, "m4", &lab.masters)? == 12, "a good key was revoked");

        lab.masters[2].wipe()?;
        desk.expect(&format!("{FIRST}; quorate pki issue --anew m4; {APPLY} --skip m4"), 75, "have yet to restart")?;
        ensure!(writes(desk, "m4", &lab.masters[..2])? == 0, "etcd accepts the stolen master");
        ensure!(writes(desk, "m1", &lab.masters[..2])? == 4, "the revocation has cost the quorum");
        replace(lab, desk, FIRST, 5)?;
        desk.run(APPLY)?;
        for name in ["m2", "m3", "m4"] {
            ensure!(writes(desk, name, &lab.masters)? == 0, "etcd accepts a retired certificate of {name}");
        }

        let round = |enter: &str| format!("{enter}; quorate pki replace; {APPLY}");
        desk.expect(&round(SECOND), 0, "step 1 of 3")?;
        desk.expect(&round(FIRST), 3, "lacks the new CA")?;
        desk.expect(&round(SECOND), 0, "step 2 of 3")?;
        desk.expect(&round(FIRST), 0, "step 3 of 3")?;
        ensure!(writes(desk, "m1", &lab.masters)? == 0, "etcd accepts the old CA");
        keep(lab, desk, "m5")?;
        for enter in [FIRST, SECOND] {
            desk.run(&format!("{enter}; {APPLY} --dry-run --exit-code"))?;
        }
        let status = desk.run("quorate status --all")?;
        ensure!(status.contains(HEALTHY) && !status.contains("retired"), "{status}");
        Ok(())
    })
}

pub fn a_colleague_signs_logs_in_and_opens_backups_until_one_command_removes_them(lab: &mut Lab) -> Result<()> {
    seeded(lab, |lab, desk| {
        form(lab, desk)?;
        let opens_etcd = "curl -fs --noproxy '*' --cacert pki/ca.crt --cert seeded.pem https://10.20.0.11:2379/version";
        desk.run(&format!("cp pki/nodes/m2/node.pem seeded.pem; {opens_etcd}; {APPLY}; ! {opens_etcd}"))?;

        let page = blocks("signing-keys.md", "Add or remove a colleague")?;
        let [list, add, remove] = page[0].lines().collect::<Vec<_>>()[..] else { anyhow::bail!("{page:?}") };
        let login = "ssh -F none -o BatchMode=yes -o IdentitiesOnly=yes -i colleague root@10.20.0.12 echo in";
        let open = "quorate backup verify $(ls backups/*/*.age | tail -n 1) --identity colleague";
        let sign = "cp manifest.yaml next.yaml; quorate next next.yaml; quorate apply next.yaml --key colleague";
        desk.run("ssh-keygen -q -t ed25519 -N '' -C colleague@site -f colleague")?;
        desk.expect(add, 3, "colleague@site (SHA256:")?;
        desk.run(&format!("{add} --yes; {login}; {open}; {sign}; quorate fetch"))?;
        desk.expect(list, 0, "colleague@site")?;

        lab.masters[2].cut_power()?;
        desk.expect(&format!("{remove} --yes --skip m3"), 0, "may no longer sign")?;
        desk.expect(login, 255, "Permission denied")?;
        ensure!(!desk.ask(open)?.status.success(), "a removed signer opens the new backup");
        lab.boot_all()?;
        desk.accept_host_key(lab.masters[2].address, 90)?;
        desk.run(APPLY)?;
        desk.expect(&login.replace(".12", ".13"), 255, "Permission denied")?;
        desk.expect(sign, 5, "m1")
    })
}
