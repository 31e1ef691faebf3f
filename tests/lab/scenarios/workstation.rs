//! `quorate apply --key` and its neighbours, typed as the manual has them.

use super::servers::{HEALTHY, form, generation, init, seeded};
use crate::harness::Lab;
use crate::harness::master::{Fittings, Master};
use crate::harness::workstation::{Workstation, blocks};
use anyhow::{Result, ensure};
use std::time::{Duration, Instant};

const APPLY: &str = "quorate apply --key ~/.ssh/id_ed25519";

/// Mounts and links the operator's files below the wiped directories. Second names for etcd's logs show whether those
/// are overwritten or only removed. The container shares this machine's disk, which must not be trimmed.
const BESIDE_THE_DATA: &str = r#"mount --bind /bin/true "$(command -v fstrim)"
    cd /var; mkdir -p logs own/mounted/empty own/linked 'lib/quorate-etcd/a mount'; touch lib/quorate/file
    ln $(find lib/quorate* -name '*.wal') --backup=numbered logs
    echo kept | tee own/mounted/last.db own/file own/linked/last.db
    mount --bind own/mounted 'lib/quorate-etcd/a mount'; mount --bind own/file lib/quorate/file
    ln -s /var/own/linked lib/quorate-etcd/link"#;

/// Boots the masters at these places from their seeds.
pub(super) fn install(lab: &mut Lab, desk: &mut Workstation, places: &[usize]) -> Result<()> {
    for at in places {
        let seed = format!("seeds/{}.iso", lab.masters[*at].name);
        desk.attach(&mut lab.masters[*at], &seed)?;
    }
    lab.boot_all()?;
    places.iter().try_for_each(|at| desk.accept_host_key(lab.masters[*at].address, 90).map(drop))
}

/// Returns how many of six writes with m3's certificates etcd accepts.
fn writes_of_m3(lab: &Lab, desk: &Workstation) -> Result<usize> {
    let mut accepted = 0;
    for [certificate, key] in [["stolen.pem"; 2], ["apiserver-etcd-client.crt", "apiserver-etcd-client.key"]] {
        for Master { address, .. } in &lab.masters {
            let answer = desk.run(&format!(
                "tar -C pki/nodes/m3 -c . | ssh root@10.20.0.11 'cd /var/tmp; tar -x; etcdctl --cert {certificate} --key {key} \
                 --cacert /run/quorate/etcd/ca.crt --endpoints https://{address}:2379 put by m3 || echo refused'"
            ))?;
            accepted += usize::from(answer.lines().any(|line| line == "OK"));
        }
    }
    Ok(accepted)
}

pub fn the_manual_forms_a_cluster_and_replaces_a_dead_master(lab: &mut Lab) -> Result<()> {
    seeded(lab, |lab, _| {
        let mut desk = lab.workstation()?;
        desk.expect(&format!("{}\n{}", init()?, blocks("getting-started.md", "2.")?[1]), 75, "seeds/m3.iso")?;
        install(lab, &mut desk, &[0, 1, 2])?;
        desk.expect(&blocks("getting-started.md", "4.")?[0], 0, "will seal the etcd cluster")?;
        lab.masters[0].etcdctl(&["put", "witness", "kept"])?;
        desk.copy_bundle("10.20.0.13", "pki/nodes/m3/stolen.pem")?;
        ensure!(writes_of_m3(lab, &desk)? == 6, "m3's certificates do not work even before their revocation");
        lab.masters[2].wipe()?;
        let steps = blocks("masters.md", "Replace a master")?;
        desk.edit(desk.run("grep 'name: \"m3\"' manifest.yaml")?.trim(), &steps[0])?;
        desk.expect(&steps[1], 3, "add --yes")?;
        desk.expect(&format!("{} --yes", steps[1]), 75, "seeds/m4.iso")?;
        lab.masters[2] = lab.new_master(4)?;
        install(lab, &mut desk, &[2])?;
        desk.expect(&steps[1], 0, "it revokes a retired certificate of m3")?;
        desk.expect("quorate status --all", 0, HEALTHY)?;
        ensure!(lab.masters[2].etcdctl(&["get", "witness"])?.contains("kept"));
        ensure!(writes_of_m3(lab, &desk)? == 0, "etcd accepts a certificate of the replaced master");
        desk.run(APPLY)?;
        ensure!(generation(&lab.masters[0])? == 4, "the manifest was signed with nothing to do");
        lab.await_converged()
    })
}

pub fn a_master_that_missed_its_replacement_is_wiped_and_a_member_is_not(lab: &mut Lab) -> Result<()> {
    seeded(lab, |lab, desk| {
        form(lab, desk)?;
        lab.masters[2].etcdctl(&["put", "witness", "a-secret-value"])?;
        let wipe = &blocks("encryption.md", "Wipe a server")?[0];
        desk.expect(&format!("{wipe} --name m3"), 3, "it is m3, a member")?;
        desk.accept_host_key("10.20.0.100", 30)?;
        desk.expect("quorate wipe 10.20.0.100 --name m3", 3, "a member")?;

        desk.run("cp manifest.yaml outdated.yaml")?;
        let (third, fourth) =
            (desk.run("grep 'name: \"m3\"' manifest.yaml")?, blocks("masters.md", "Replace a master")?);
        desk.edit(third.trim(), &fourth[0])?;
        desk.expect(&format!("{wipe} --name m3"), 3, "it is m3, a member")?;
        lab.masters[2].cut_power()?;
        desk.expect(&format!("{APPLY} --yes"), 75, "seeds/m4.iso")?;
        let new = lab.new_master(4)?;
        let mut old = std::mem::replace(&mut lab.masters[2], new);
        install(lab, desk, &[2])?;
        desk.run(APPLY)?;
        old.fit(Fittings { bare: true, ..Fittings::default() });
        let secrets = format!("grep -rlE 'a-secret-value|BEGIN CERTIFICATE' '{}'/lib/quorate*", old.var().display());
        lab.masters.push(old);
        lab.boot_all()?;
        desk.accept_host_key("10.20.0.13", 90)?;

        lab.masters[0].cut_power()?;
        desk.expect(wipe, 3, "add '--name m3'")?;
        desk.expect(&format!("{wipe} --name m2"), 3, "nothing was wiped")?;
        desk.expect(&secrets, 0, ".wal")?;
        lab.masters[3].must("sh", &["-ec", BESIDE_THE_DATA])?;
        let var = lab.masters[3].var();
        let logs = format!("grep -rl a-secret-value '{}/logs'", var.display());
        desk.expect(&logs, 0, ".wal")?;
        let said = desk.run(&format!("{wipe} --name m3 --manifest outdated.yaml"))?;
        ensure!(said.contains("may remain") && said.contains("etcd's data are overwritten"), "{said}");
        lab.masters[3].await_off(Duration::from_secs(90))?;
        desk.expect(&secrets, 1, "")?;
        desk.expect(&logs, 1, "")?;
        for spared in ["/var/lib/quorate-etcd/a mount", "/var/lib/quorate/file", "/var/own/linked"] {
            ensure!(said.contains(&format!("'{spared}' was not overwritten")), "{said}");
        }
        let own =
            desk.run(&format!("cd '{}/own'; cat mounted/last.db file linked/last.db; ls mounted", var.display()))?;
        ensure!(own == "kept\nkept\nkept\nempty\nlast.db\n", "the wipe has changed what it spared: {own}");

        desk.edit(desk.run("grep 'name: \"m1\"' manifest.yaml")?.trim(), &third.trim().replace("m3", "m5"))?;
        desk.expect(&format!("{APPLY} --yes"), 75, "seeds/m5.iso")?;
        lab.masters.remove(0).wipe()?;
        desk.attach(&mut lab.masters[2], "seeds/m5.iso")?;
        lab.boot_all()?;
        desk.accept_host_key("10.20.0.13", 90)?;
        desk.expect(&format!("{APPLY}; quorate status --on m5"), 0, HEALTHY)
    })
}

pub fn of_two_administrators_one_wins_and_the_other_fetches(lab: &mut Lab) -> Result<()> {
    seeded(lab, |lab, desk| {
        form(lab, desk)?;
        let codes = desk.run(&format!(
            "for name in one two; do
                 mkdir $name; cp -a manifest.yaml* $name; sed -i \"s/name: prod/name: $name/\" $name/manifest.yaml
             done
             for name in one two; do (cd $name; {APPLY} >said 2>&1 && echo 0 >code || echo $? >code) & done
             wait; cat one/code two/code"
        ))?;
        let (winner, loser) = if codes == "0\n3\n" { ("one", "two") } else { ("two", "one") };
        ensure!(["0\n3\n", "3\n0\n"].contains(&codes.as_str()), "{codes}{}", desk.run("cat */said")?);
        desk.expect(&format!("cd {loser}; {APPLY}"), 3, &format!("is called '{loser}' instead of '{winner}'"))?;
        desk.run(&format!("cd {loser}; quorate fetch; cmp manifest.yaml ../{winner}/manifest.yaml; quorate apply"))?;

        let typo = format!("sed 's/\"m2\",/& host: {{ ports: [eth9] }},/' {winner}/manifest.yaml");
        for flags in ["--dry-run --unsigned", "--key ~/.ssh/id_ed25519 --yes"] {
            desk.expect(&format!("{typo} >typo.yaml; quorate apply typo.yaml {flags}"), 3, "no network port 'eth9'")?;
        }
        desk.run(&format!("cd {winner}; quorate apply --dry-run --unsigned --exit-code"))?;

        desk.expect("quorate maintenance begin --on m2 --reason 'a disk'", 0, "a disk")?;
        let drift = format!("cd {winner}; quorate apply --dry-run --unsigned --exit-code || test $? = 4");
        desk.await_output(&drift, "m2  has not converged", 90)?;
        desk.expect("quorate turn --on m1", 75, "m2 holds the reboot lock")?;
        // The lab's processes start with SIGTERM blocked.
        desk.expect("timeout --foreground -s KILL 15 quorate status --watch --all", 137, "m3  ")?;
        desk.run("quorate maintenance --on m2 end")?;
        desk.expect("quorate etcd members --json --on m3", 0, "\"quorum\": true")?;
        desk.expect("quorate backup take --on m1", 0, "no manifest with 'backup'")?;
        desk.await_output("quorate plan --on m2", "generation 3", 90)?;
        lab.await_converged()?;

        // Last, because the masters then refuse the seeds that are still attached.
        desk.run(
            "quorate fetch; ssh-keygen -q -t ed25519 -N '' -f new
             printf 'kind: TrustRoot\\nversion: 2\\nsigners: |\\n  new %s\\n' \"$(cat new.pub)\" >trust.yaml
             quorate sign trust.yaml --trust-file --key new",
        )?;
        desk.expect("quorate apply --trust trust.yaml --key new", 5, "m1 refuses the trust file")?;
        desk.run("quorate sign trust.yaml --trust-file --key ~/.ssh/id_ed25519 --append")?;
        desk.expect("quorate apply --trust trust.yaml --key new", 0, "m3  accepted version 2")
    })
}

pub fn a_lost_folder_gets_a_new_ca_under_writes(lab: &mut Lab) -> Result<()> {
    seeded(lab, |lab, desk| {
        form(lab, desk)?;
        desk.run("mkdir lost; mv pki manifest.yaml* lost; quorate fetch --from 10.20.0.12")?;
        desk.expect("quorate pki issue", 2, "quorate pki replace")?;
        let abrupt = "mkdir abrupt; cd abrupt; grep -v ' pki:' ../manifest.yaml >manifest.yaml; quorate pki init";
        desk.expect(&format!("{abrupt}; {APPLY} --yes"), 3, "--accept-ca-outage")?;
        let page = std::fs::read_to_string(crate::harness::checkout().join("docs/replace-ca.md"))?;
        let round = page.split("```").nth(1).unwrap_or_default().trim().to_owned() + " --yes";
        let ca = |lab: &Lab| lab.masters[2].must("cat", &["/run/quorate/etcd/ca.crt"]);
        let (old, mut last, mut longest) = (ca(lab)?, Instant::now(), Duration::ZERO);
        std::thread::scope(|scope| {
            let rounds =
                scope.spawn(|| (1..=3).try_for_each(|step| desk.expect(&round, 0, &format!("step {step} of 3"))));
            // Each master's etcdctl has the certificate that is current there.
            while !rounds.is_finished() {
                if lab.masters.iter().any(|master| master.etcdctl(&["put", "witness", "kept"]).is_ok()) {
                    last = Instant::now();
                }
                longest = longest.max(last.elapsed());
                std::thread::sleep(Duration::from_millis(500));
            }
            rounds.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })?;
        ensure!(longest < Duration::from_secs(15), "no master took a write for {longest:?}");
        let new = ca(lab)?;
        ensure!(new != old && new.matches("BEGIN").count() == 1, "etcd does not trust the new CA alone: {new}");
        desk.expect("quorate status --all", 0, HEALTHY)
    })
}
