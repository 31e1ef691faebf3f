//! A migration that meets a firewall, a wrong manifest, a dropped flag and the loss of a master.

use super::{admit, cut_power_at, install, nodelet, on_all, page, shell, under_writes};
use crate::harness::Lab;
use crate::harness::workstation::{SIGN, Workstation};
use crate::scenarios::safety::status_says;
use anyhow::{Result, ensure};

const DRY_RUN: &str = "quorate migrate --all --dry-run --accept tls-min-version";

/// Runs the ufw commands that the preflight prints on m3, the only master with a firewall. Returns their number.
fn open_ports(lab: &Lab, desk: &Workstation) -> Result<usize> {
    let said = String::from_utf8(desk.ask("quorate preflight --all")?.stdout)?;
    let commands: Vec<_> = said.lines().filter_map(|line| line.strip_prefix("  ufw:")).collect();
    shell(&lab.masters[2], &commands.join("\n")).map(|_| commands.len())
}

fn refusals(lab: &Lab, desk: &Workstation) -> Result<()> {
    let third = &lab.masters[2];
    on_all(
        lab,
        "echo ETCD_TLS_MIN_VERSION=TLS1.3 >>/etc/pf9/etcd.env; install /usr/libexec/quorate/etcd /opt/etcd; systemctl restart etcd",
    )?;
    // keepalived has not read this edit, so only the wire has the right id.
    let edit =
        |from, to| shell(&lab.masters[0], &format!("sed -i 's/id {from}/id {to}/' /etc/keepalived/keepalived.conf"));
    edit(51, 99)?;
    desk.run(&page("Migrate", 0)?)?;
    edit(99, 51)?;

    shell(
        third,
        "sed -i '/^IPT_\\(SYSCTL\\|MODULES\\)/d' /etc/default/ufw; ufw logging off; ufw allow 22,443,2380,4001/tcp; ufw allow to 224.0.0.18; ufw --force enable",
    )?;
    ensure!(open_ports(lab, desk)? == 3);

    desk.edit("routerId: 51", "routerId: 52")?;
    desk.expect(&page("Migrate", 1)?, 3, "add '--accept tls-min-version'")?;
    on_all(lab, &page("What is checked", 0)?)?;
    desk.expect(DRY_RUN, 3, "'spec.vrrp.routerId' differs")?;
    desk.edit("routerId: 52", "routerId: 51")?;
    desk.run(&format!("quorate next; {SIGN}; quorate apply"))?;
    let kube_vip = "cp -n /bin/sleep /opt/kube-vip; systemd-run --unit runtime$$ -E address=10.20.0.100 -E cp_enable";
    let unit = shell(&lab.masters[0], &format!("{kube_vip}=true sh -c '/opt/kube-vip 3600; :'; echo runtime$$"))?;
    desk.expect(DRY_RUN, 3, "a kube-vip DaemonSet serves 10.20.0.100")?;
    shell(&lab.masters[0], &format!("systemctl stop {unit}{kube_vip}=false sh -c '/opt/kube-vip 3600; :'"))?;
    desk.expect(&page("A master is lost", 0)?, 3, "the etcd member of m3 answers")?;
    desk.expect(&page("Finish", 0)?, 3, "the former software runs this master")?;
    on_all(lab, "test ! -e /var/lib/quorate-migration").map(drop)
}

pub fn mistakes_are_refused_and_two_masters_go_on_without_a_lost_one(lab: &mut Lab) -> Result<()> {
    let desk = nodelet(lab, "PASS")?;
    refusals(lab, &desk)?;
    under_writes(&desk, ["etcd", "443"], "a master lost: back, forward, finished and replaced", || {
        let at = cut_power_at(lab, "move the data", 2)?;
        let (lost, address) = (lab.masters[at].name.clone(), lab.masters[at].address);
        desk.expect(&page("Migrate", 2)?, 1, &format!("add '--without {lost}'"))?;
        desk.expect(&format!("quorate migrate --all --without {lost}"), 3, "add '--accept downtime'")?;
        let commands =
            page("A master is lost", 0)?.replace("m3", &lost).replace("downtime", "downtime,tls-min-version");
        desk.run(&format!("{} --back", commands.lines().next().unwrap_or_default()))?;
        for master in lab.masters.iter().filter(|master| master.is_on()) {
            shell(master, "systemctl is-active etcd; systemctl is-active keepalived")?;
        }
        desk.run(&format!("{commands}\ncat pki/nodes/m1/apiserver-etcd-client.* >next.pem; mv next.pem client.pem"))?;

        let curl = format!(
            "curl -fk --noproxy '*' --cert client.pem https://{}:2379/version",
            lab.masters[(at + 1) % 2].address
        );
        desk.run(&format!("{curl}; ! {curl} --tls-max 1.2"))?;

        lab.masters[at] = lab.new_master(4)?;
        lab.fit_debian(at, "new", &Default::default())?;
        lab.boot_all()?;
        admit(lab, &desk, &lab.masters[at])?;
        install(&lab.masters[at..=at], "3.5")?;
        let entry = "    - { name: m4, address: 10.20.0.14, identity: { hostname: m4 } }";
        desk.run(&format!(
            "quorate next; sed -i 's/.*\"{address}\".*/{entry}/' manifest.yaml; quorate pki issue manifest.yaml
             ssh root@10.20.0.14 'cat >/etc/haproxy/haproxy.cfg; systemctl restart haproxy' <<END
listen api
  bind :443
  server own 10.20.0.14:2379
END"
        ))?;
        open_ports(lab, &desk)?;
        desk.run(&format!("{SIGN}; quorate apply"))?;
        lab.masters.iter().try_for_each(|master| status_says(master, "fine:"))
    })
}
