//! Drills of docs/lost-quorum.md with backups, old files and drafts. Only `--skip` and the flags that answer
//! a question are added.

use super::drills::{APPLY, await_health, fill_database, recovery, set_up};
use super::safety::eventually;
use super::servers::{seeded, until};
use super::workstation::install;
use crate::harness::Lab;
use crate::harness::master::{DropPlace, Master};
use crate::harness::workstation::{Workstation, blocks};
use anyhow::{Context as _, Result, ensure};

const GO_BACK: &str = "quorate apply --key ~/.ssh/id_ed25519 --discard-newer-data";
const GIT: &str = "git -c user.name=ops -c user.email=ops@example.net";

/// Takes a backup, and copies the site's backups out of the folder.
fn back_up(desk: &Workstation) -> Result<()> {
    desk.expect("quorate backup take", 0, "copied the backup")?;
    desk.run("rm -rf ~/store; cp -r backups ~/store").map(drop)
}

/// Runs a command that retires client certificates which only the operator can revoke, and does what it then says.
fn apply_and_revoke_clients(desk: &Workstation, command: &str) -> Result<()> {
    let printed = desk.run(&format!("({command}) 2>&1 || echo exit code $?"))?;
    let serials = printed.lines().filter_map(|line| line.strip_prefix("not done: an old")?.split('"').nth(1));
    let serials: String = serials.flat_map(|serial| ["\"", serial, "\", "]).collect();
    ensure!(printed.ends_with("exit code 75\n") && !serials.is_empty(), "{printed}");
    desk.edit("revoked: [", &format!("revoked: [{serials}"))?;
    desk.expect(&format!("{APPLY} --yes"), 0, "is in force on 3 of 3 masters")
}

fn opens_etcd(desk: &Workstation, bundle: &str) -> Result<bool> {
    let request = format!("curl -fs --noproxy '*' --cacert pki/ca.crt --cert {bundle} https://10.20.0.11:2379/version");
    Ok(desk.ask(&request)?.status.success())
}

pub fn a_fresh_clone_or_an_empty_folder_restores_a_backup_and_its_revocations(lab: &mut Lab) -> Result<()> {
    seeded(lab, |lab, _| {
        let (mut desk, page) = (set_up(lab)?, recovery("Restore a backup")?);
        // As in a pipeline, git never learns of the revocation.
        desk.run(&format!(
            "git init -q; git add manifest.yaml pki; {GIT} commit -qm site; git clone -q --bare . ~/git"
        ))?;
        desk.run("cp pki/ca.key ~/ca.key")?;
        desk.copy_bundle("10.20.0.13", "~/stolen.pem")?;
        ensure!(opens_etcd(&desk, "~/stolen.pem")?, "the check cannot see a valid key");
        apply_and_revoke_clients(&desk, &format!("quorate pki issue --anew m3; {APPLY} --yes"))?;
        desk.copy_bundle("10.20.0.11", "~/lost.pem")?;
        back_up(&desk)?;
        for folder in ["git clone -q ~/git .; cp ~/ca.key pki", "true"] {
            lab.wipe_all()?;
            desk.run(&format!("find . -mindepth 1 -delete; rm ~/.ssh/known_hosts; {folder}"))?;
            desk.expect(&page[0].replace("backups", "~/store"), 0, "now recovers etcd from the backup")?;
            desk.expect(&format!("{} --yes", page[1]), 75, "boot m1, m2, m3")?;
            install(lab, &mut desk, &[0, 1, 2])?;
            if folder == "true" {
                // The new CA ends all old certificates.
                desk.expect(&page[2], 0, "is in force on 3 of 3 masters")?;
            } else {
                apply_and_revoke_clients(&desk, &page[2])?;
            }
            await_health(lab, &desk)?;
            desk.run("[ ! -e restore ]")?;
            desk.copy_bundle("10.20.0.11", "~/new.pem")?;
            ensure!(opens_etcd(&desk, "~/new.pem")?, "the new key does not open etcd");
            for bundle in ["~/stolen.pem", "~/lost.pem"] {
                ensure!(!opens_etcd(&desk, bundle)?, "{bundle} opens the restored etcd");
            }
            lab.masters[0].must("test", &["!", "-e", "/var/lib/quorate/drop/backup.db"])?;
        }
        Ok(())
    })
}

fn reads(master: &Master, key: &str) -> Result<String> {
    Ok(master.etcdctl(&["get", key, "--print-value-only"])?.trim().to_owned())
}

fn revision(master: &Master) -> Result<i64> {
    let answer: serde_json::Value = serde_json::from_str(&master.etcdctl(&["get", "none", "--write-out", "json"])?)?;
    answer["header"]["revision"].as_i64().context("etcd tells no revision")
}

pub fn a_healthy_cluster_goes_back_to_a_backup_also_beside_a_dead_master(lab: &mut Lab) -> Result<()> {
    seeded(lab, |lab, _| {
        let desk = set_up(lab)?;
        let page = recovery("Go back to a backup")?[0].replace("NAME", "~/store");
        back_up(&desk)?;
        for (round, skip) in [(1, ""), (2, "--skip m3")] {
            lab.masters[0].etcdctl(&["del", "witness"])?;
            lab.masters[0].etcdctl(&["put", "later", "after-the-backup"])?;
            if skip.is_empty() {
                fill_database(&lab.masters[0], "junk", usize::MAX)?;
            } else {
                lab.masters[2].cut_power()?;
                eventually("a write", || lab.masters[0].etcdctl(&["put", "other", "x"]).map(drop))?;
            }
            desk.expect(&page.replace(" --discard-newer-data", ""), 3, "add --discard-newer-data")?;
            desk.expect(&format!("{page} {skip}"), 3, "risk: every write since")?;
            desk.expect(&format!("{APPLY} --yes {skip}"), 3, "(--yes does not)")?;
            ensure!(reads(&lab.masters[1], "later")? == "after-the-backup", "a draft has changed the cluster");
            let seen = revision(&lab.masters[0])?;
            desk.run(&format!("{GO_BACK} {skip}"))?;
            ensure!(revision(&lab.masters[0])? > seen, "the revision fell below {seen}");
            if !skip.is_empty() {
                lab.boot_all()?;
                desk.accept_host_key(lab.masters[2].address, 90)?;
                desk.run(&recovery("If lost masters return")?[0])?;
            }
            await_health(lab, &desk)?;
            for master in &lab.masters {
                ensure!(reads(master, "later")?.is_empty(), "{} has a later write", master.name);
                let archives =
                    "grep -rl after-the-backup /var/lib/quorate-etcd/archive | cut -d/ -f6 | sort -u | wc -l";
                let count = master.must("sh", &["-c", archives])?;
                ensure!(count.trim() == round.to_string(), "{} has it in {count} archives", master.name);
            }
        }
        Ok(())
    })
}

pub fn a_healthy_cluster_goes_back_to_a_snapshot_only_if_the_master_has_it(lab: &mut Lab) -> Result<()> {
    seeded(lab, |lab, _| {
        let (desk, page) = (set_up(lab)?, blocks("upgrades.md", "Go back to a snapshot")?);
        let m1 = &lab.masters[0];
        for forgets_copy in [false, true] {
            let (file, later) = (format!("/var/tmp/{forgets_copy}.db"), format!("later-{forgets_copy}"));
            desk.run(&format!("quorate etcd snapshot --on m1 {file}"))?;
            m1.etcdctl(&["del", "witness"])?;
            m1.etcdctl(&["put", "later", &later])?;
            let copy = || m1.must("sh", &["-ec", &page[0].replace("FILE", &file)]);
            let restore = |sum: String| format!("{} --discard-newer-data", page[1].replace("SHA256", &sum[..64]));
            if forgets_copy {
                let command = restore(m1.must("sha256sum", &[&file])?);
                desk.expect(&command, 3, "no file in '/var/lib/quorate/etcd/snapshots' has the SHA-256")?;
                m1.etcdctl(&["put", "other", "x"])?;
                for master in &lab.masters {
                    ensure!(reads(master, "later")? == later, "{} has lost a write", master.name);
                }
                copy()?;
                desk.expect(GO_BACK, 0, "is in force on 3 of 3 masters")?;
            } else {
                desk.expect(&restore(copy()?), 0, "is in force on 3 of 3 masters")?;
            }
            await_health(lab, &desk)?;
            for master in &lab.masters {
                ensure!(reads(master, "later")?.is_empty(), "{} has a later write", master.name);
                master.must("grep", &["-rq", &later, "/var/lib/quorate-etcd/archive"])?;
            }
        }
        Ok(())
    })
}

pub fn a_return_to_a_backup_that_cannot_begin_stops_nothing(lab: &mut Lab) -> Result<()> {
    seeded(lab, |lab, _| {
        let desk = set_up(lab)?;
        let draft = "quorate recover --backup ~/store --identity ~/.ssh/id_ed25519 --discard-newer-data";
        back_up(&desk)?;
        lab.masters[0].etcdctl(&["put", "later", "after-the-backup"])?;
        desk.expect(draft, 0, "from: \"m1\"")?;
        desk.expect(&format!("{GO_BACK} --skip m2 --skip m3"), 3, "m2, m3 are a majority")?;
        desk.run("truncate --size 4096 restore/*/backup.db")?;
        desk.expect(GO_BACK, 2, "the decrypted backup is damaged")?;

        desk.run(&format!("quorate fetch; {draft}"))?;
        let dated = "sed -i -E 's/(issuedAt: )2[0-9]+/\\12020/; s/(expiresAt: )2[0-9]+/\\12020/' manifest.yaml";
        desk.expect(&format!("{dated}; {GO_BACK} --overwrite"), 1, "has expired; discard it")?;

        // The source's disk fails between the draft and its delivery.
        desk.run(&format!("quorate fetch; {draft}"))?;
        let data = "/var/lib/quorate-etcd";
        let fail = format!("systemctl stop quorate-etcd; mount -B {data} {data}; mount -o remount,bind,ro {data}");
        lab.masters[0].must("sh", &["-ec", &fail])?;
        desk.expect(GO_BACK, 3, "is no member that reaches a quorum")?;
        eventually("a write", || lab.masters[1].etcdctl(&["put", "other", "x"]).map(drop))?;
        desk.expect(draft, 0, "from: \"m2\"")?;
        desk.run("quorate fetch; ! grep live-cluster manifest.yaml")?;
        lab.masters[0].must("umount", &[data])?;
        await_health(lab, &desk)?;

        // An order that arrives without its command is void.
        desk.run(&format!("{draft}; quorate sign --key ~/.ssh/id_ed25519"))?;
        desk.run(
            "for n in 1 2 3; do scp -q manifest.yaml.sig manifest.yaml root@10.20.0.1$n:/run/quorate/drop/; done",
        )?;
        desk.await_output("! quorate status --on m1", "the order is void", 90)?;
        desk.await_output(&format!("{APPLY} --yes"), "is in force on 3 of 3 masters", 180)?;
        await_health(lab, &desk)?;
        ensure!(reads(&lab.masters[0], "later")? == "after-the-backup", "a cancelled order has lost a write");
        Ok(())
    })
}

pub fn an_interrupted_return_takes_no_write_until_it_is_cancelled_or_finished(lab: &mut Lab) -> Result<()> {
    seeded(lab, |lab, _| {
        let (desk, page) = (set_up(lab)?, recovery("Go back to a backup")?);
        let draft = "quorate recover --backup ~/store --identity ~/.ssh/id_ed25519 --discard-newer-data";
        let is_fenced = |lab: &Lab| -> Result<bool> {
            let refusal = lab.masters[1].etcdctl(&["put", "other", "x"]).err().context("m2 takes a write")?;
            Ok(format!("{refusal:#}").contains("corrupt cluster"))
        };
        back_up(&desk)?;
        lab.masters[0].etcdctl(&["put", "later", "after-the-backup"])?;

        // The source loses its power once it has restored the backup.
        desk.run(&format!("{draft}; {GO_BACK} >applied 2>&1 & echo $! >pid"))?;
        let restored = "cd /var/lib/quorate-etcd; until [ -d archive/*/member -a -d member ]; do sleep 0.02; done";
        lab.masters[0].must("timeout", &["120", "sh", "-c", restored])?;
        lab.masters[0].cut_power()?;
        desk.run("kill $(cat pid)")?;
        lab.masters[2].cut_power()?;
        lab.boot(2)?;
        desk.accept_host_key(lab.masters[2].address, 90)?;
        desk.await_output("! quorate status --on m3", "--cancel-recovery", 120)?;
        ensure!(is_fenced(lab)?, "the fence has not outlived a boot");
        desk.expect(&format!("{} --skip m1", page[1]), 3, "make sure that it is off")?;
        desk.expect(&format!("{} --skip m1 --yes", page[1]), 0, "is in force on 2 of 3 masters")?;
        lab.masters[1].etcdctl(&["put", "other", "x"])?;
        lab.boot_all()?;
        desk.accept_host_key(lab.masters[0].address, 90)?;
        desk.run(APPLY)?;
        await_health(lab, &desk)?;
        ensure!(reads(&lab.masters[0], "later")? == "after-the-backup", "a cancelled return has lost a write");

        // The command is killed as soon as the fence stands.
        let killed = "until grep -q 'no longer takes writes' applied; do kill -0 $!; sleep 0.01; done; kill -9 $!";
        desk.run(&format!("{draft}; {GO_BACK} >applied 2>&1 & {killed}"))?;
        ensure!(is_fenced(lab)?, "the command has ended the fence");
        desk.expect(&format!("{APPLY} --yes"), 3, "add --discard-newer-data")?;
        desk.expect(GO_BACK, 0, "is in force on 3 of 3 masters")?;
        await_health(lab, &desk)?;
        ensure!(reads(&lab.masters[2], "later")?.is_empty(), "the repeated return has kept a later write");

        // The archive undoes a finished return.
        let page = blocks("upgrades.md", "Go back to a snapshot")?;
        let newest =
            lab.masters[0].must("sh", &["-c", "ls -t /var/lib/quorate-etcd/archive/*/member/snap/db | head -n 1"])?;
        let sum = lab.masters[0].must("sh", &["-ec", &page[0].replace("FILE", newest.trim())])?;
        desk.run(&format!("{} --discard-newer-data", page[1].replace("SHA256", &sum[..64])))?;
        await_health(lab, &desk)?;
        ensure!(reads(&lab.masters[2], "later")? == "after-the-backup", "the archive lacks a write");
        Ok(())
    })
}

pub fn a_survivor_without_pki_gets_a_new_ca_and_new_masters(lab: &mut Lab) -> Result<()> {
    seeded(lab, |lab, _| {
        let (mut desk, skip) = (set_up(lab)?, "--yes --skip m1 --skip m3");
        desk.run("rm -r pki seeds; ssh-keygen -R 10.20.0.11")?;
        lab.masters[0].cut_power()?;
        let hang = "systemctl mask --runtime quorate-reconcile; systemctl stop quorate-reconcile quorate-etcd
            mkfifo /run/hang; mount --bind /run/hang /var/lib/quorate/etcd/reached.json";
        lab.masters[2].must("sh", &["-ec", hang])?;
        desk.expect("quorate recover", 1, "switch it off and try again")?;
        lab.masters[2].cut_power()?;
        desk.await_output("quorate recover", "now recovers etcd from m2", 120)?;
        desk.run(&format!("{APPLY} {skip}"))?;

        let pin = "quorate pki init | grep -o 'sha256:[0-9a-f]*' | head -n 1";
        desk.run(&format!("sed -i \"s/sha256:[0-9a-f]*/$({pin})/\" manifest.yaml"))?;
        desk.ask(&format!("{APPLY} {skip} --accept-ca-outage --wait 0s"))?;
        let has_new_ca = "ssh root@10.20.0.12 cat /run/quorate/etcd/ca.crt | diff -q --strip-trailing-cr - pki/ca.crt";
        desk.await_output(&format!("{has_new_ca} && echo installed"), "installed", 60)?;
        lab.masters[1].must("systemctl", &["restart", "--no-block", "quorate-etcd"])?;
        [0, 2].into_iter().try_for_each(|at| lab.masters[at].wipe())?;
        desk.run("ssh-keygen -R 10.20.0.13")?;
        desk.await_output(&format!("! {APPLY} --yes"), "boot m1, m3", 120)?;
        install(lab, &mut desk, &[0, 2])?;
        desk.expect(APPLY, 0, "is in force on 3 of 3 masters")?;
        await_health(lab, &desk)
    })
}

/// Signs the file as it is, and drops it on each master without the workstation's checks.
fn drop_by_hand(lab: &Lab, desk: &Workstation) -> Result<()> {
    desk.run("quorate sign --key ~/.ssh/id_ed25519")?;
    let [text, signature] = ["manifest.yaml", "manifest.yaml.sig"].map(|name| std::fs::read(desk.folder.join(name)));
    let (text, signature) = (text?, signature?);
    let files = [("manifest.yaml.sig", &signature[..]), ("manifest.yaml", &text[..])];
    lab.masters.iter().try_for_each(|master| master.put_drop(DropPlace::Run, &files))
}

pub fn a_draft_or_an_old_id_stops_no_cluster_that_works(lab: &mut Lab) -> Result<()> {
    seeded(lab, |lab, _| {
        let desk = set_up(lab)?;
        let live = super::recovery::cluster(lab, 1)?;
        let cut_others = |lab: &mut Lab| [0, 2].into_iter().try_for_each(|at| lab.masters[at].cut_power());
        let heal = |lab: &mut Lab| {
            lab.boot_all()?;
            lab.masters.iter().try_for_each(|master| desk.accept_host_key(master.address, 90).map(drop))?;
            until("the quorum", || Ok(lab.masters.iter().all(|it| it.etcdctl(&["put", "other", "x"]).is_ok())))
        };
        cut_others(lab)?;
        desk.await_output("quorate recover", "To discard this draft", 120)?;
        heal(lab)?;
        desk.expect(&format!("{APPLY} --yes"), 3, "discard that draft with 'quorate fetch manifest.yaml'")?;
        lab.masters[1].must("ip", &["route", "add", "blackhole", "10.20.0.11"])?;
        lab.masters[1].must("ip", &["route", "add", "blackhole", "10.20.0.13"])?;
        desk.await_output("! quorate status --on m2", "no quorum", 90)?;
        desk.expect(&format!("{APPLY} --yes --skip m1 --skip m3"), 3, "has a quorum, so the recovery")?;
        lab.masters[1].must("ip", &["route", "flush", "type", "blackhole"])?;

        drop_by_hand(lab, &desk)?;
        desk.await_output("! quorate status --on m2", "void", 90)?;
        cut_others(lab)?;
        desk.await_output("! quorate plan --on m2", "lost for good", 120)?;
        heal(lab)?;
        desk.await_output(&format!("{APPLY} --dry-run"), "is void", 90)?;
        desk.run(APPLY)?;
        await_health(lab, &desk)?;

        let (right, wrong) = (format!("clusterId: \"{live}\""), format!("clusterId: \"1111\", follows: \"{live}\""));
        desk.run("quorate next")?;
        desk.edit(&right, &wrong)?;
        desk.expect(&format!("{APPLY} --yes"), 3, "which has a quorum")?;
        drop_by_hand(lab, &desk)?;
        for master in &lab.masters {
            desk.await_output(&format!("! quorate status --on {}", master.name), "is not given up", 90)?;
        }
        lab.masters.iter_mut().try_for_each(Master::cut_power)?;
        heal(lab)?;
        eventually("a holder of the VIP", || lab.holder().map(drop))?;
        desk.edit(&wrong, &right)?;
        desk.run(APPLY)?;
        await_health(lab, &desk)?;
        ensure!(super::recovery::cluster(lab, 1)? == live, "the cluster was replaced");
        Ok(())
    })
}
