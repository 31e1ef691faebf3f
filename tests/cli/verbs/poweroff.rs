//! `quorate poweroff` against hosts that only record their orders, in files such as `timer.11` and `off.11`.

use super::site::Site;
use serde_json::json;

/// The file `hook` runs during each login, with the host's last number in `$host` and the order in `$order`.
const SSH: &str = r#"#!/bin/bash
address=${*: -2:1} command=${*: -1}; host=${address##*.}
[[ " $* " != *' -G '* ]] || exit 0
case $command in
*on-active=2\'*) order=off ;;
*on-active*) order=timer ;;
*manifests/current*) order=read ;;
*"'step'"*) order=nodes ;;
*) order=other ;;
esac
[ ! -e "off.$host" ] || { echo "ssh: connect to host $address port 22: No route to host" >&2; exit 255; }
. ./hook
printf ==quorate-output==
case $order in
read) [ ! -e "hangs.$host" ] || exec sleep 600; cat "in-force.$host" 2>/dev/null || cat manifest.yaml ;;
nodes) cat nodes.json ;;
timer) echo "$host ${command#*on-active=}" | cut -d"'" -f1 >>timers; touch "timer.$host" ;;
off) touch "off.$host" ;;
esac
printf ==quorate-output==
"#;

fn site(hook: &str, workers: u8) -> Site {
    let site = Site::new();
    let node = |n| json!({ "name": format!("w{n}"), "is_master": false, "is_ready": true, "addresses": [format!("10.20.1.{n}")] });
    site.write("nodes.json", json!((101..101 + workers).map(node).collect::<Vec<_>>()));
    site.write("script", SSH);
    site.write("hook", hook);
    site.run("install script ssh");
    site
}

fn hosts(site: &Site, kind: &str) -> String {
    site.run(&format!("ls | sed -n 's/^{kind}[.]//p' | xargs")).trim().into()
}

#[test]
fn no_timer_waits_for_the_login_of_another_master() {
    let site =
        site("[ $host != 11 ] || for _ in $(seq 600); do [ -e timer.12 -a -e timer.13 ] && break; sleep 0.1; done", 0);
    site.run("quorate poweroff --yes");
    assert_eq!(hosts(&site, "off"), "11 12 13");
}

#[test]
fn a_file_in_force_that_breaks_a_newer_rule_still_powers_the_site_down() {
    let site = site("", 0);
    site.run(
        r#"ssh-keygen -q -t ed25519 -N '' -f key
        sed -i "s|^spec:|&\n  host: { sshKeys: [$(sed s/NTE5AAAAI/NTE5AAABI/ key.pub)] }|" manifest.yaml
        quorate check manifest.yaml && exit 1; test $? = 6"#,
    );
    site.run("quorate poweroff --yes");
    assert_eq!(hosts(&site, "off"), "11 12 13");
}

#[test]
fn a_file_without_masters_is_refused() {
    let said = site("", 0).run(
        "sed -i '/{ name: m[123]/d; s/^  masters:.*/  masters: []/' manifest.yaml
        quorate poweroff --yes && exit 1; true",
    );
    assert!(said.contains("correct 'manifest.yaml'"), "{said}");
}

#[test]
fn a_file_with_a_wrong_address_of_a_master_reaches_no_host() {
    for (address, rule) in [("10.20.0.100", "vip-is-master"), ("10.20.0.11", "duplicate-address")] {
        let site = site("touch asked", 0);
        site.run(&format!(r"sed -i 's/10\.20\.0\.12/{address}/' manifest.yaml"));
        for command in ["poweroff --yes", "reboot --force --on m2", "turn --on m2", "status --all"] {
            let said = site.run(&format!("quorate {command} && exit 1; test $? = 6 && test ! -e asked"));
            assert!(said.contains(rule), "{command}: {said}");
        }
    }
}

#[test]
fn a_hung_master_is_named_and_all_timers_end_at_one_deadline() {
    let site = site("", 1);
    let said = site.run("touch hangs.11; quorate poweroff --yes --workers && exit 1; test $? = 8");
    assert!(said.contains("m1 (10.20.0.11): it accepts logins, but a command has hung"), "{said}");
    assert!(!said.contains("m1  no longer answers"), "{said}");
    assert_eq!([hosts(&site, "timer"), hosts(&site, "off")], ["101 11 12 13", "101 12 13"]);
    let delay = |host: &str| site.run(&format!("sed -n 's/^{host} //p' timers")).trim().parse::<u32>().unwrap();
    assert!(delay("101") <= 190, "the wait for m1 does not count against the worker's timer");
}

#[test]
fn few_logins_run_at_once_and_a_throttled_worker_is_asked_again() {
    let jump_host = r#"if [ $host -gt 100 ]; then
        touch login.$$; ls login.* | wc -l >>logins; sleep 0.2; rm login.$$
        [ $((host % 10)) != 0 ] || ! mkdir "throttled.$host.$order" 2>/dev/null ||
            { echo 'kex_exchange_identification: read: Connection reset by peer' >&2; exit 255; }
    fi"#;
    let site = site(jump_host, 30);
    site.run("quorate poweroff --yes --workers; test $(sort -n logins | tail -n 1) -lt 10");
    assert_eq!(["timer", "off"].map(|kind| hosts(&site, kind).split(' ').count()), [33, 33]);
}

#[test]
fn a_throttled_login_is_not_taken_for_a_host_that_is_off() {
    let stays_on = r#"[ $host$order != 13off ] || { order=ignored; touch throttles; }
        [ $host$order != 13other ] || ! rm throttles 2>/dev/null ||
            { echo 'kex_exchange_identification: Connection closed by remote host' >&2; exit 255; }
        [ $host$order != 13other -o ! -e off.12 -o -e throttles ] || touch off.13"#;
    let site = site(stays_on, 0);
    site.run("quorate poweroff --yes; test -e off.13");
}

#[test]
fn an_outdated_file_powers_off_no_former_master_and_no_other_cluster() {
    let site = site("", 0);
    site.run("quorate init --name other >in-force.13; quorate poweroff --yes && exit 1; test $? = 3");
    assert_eq!(hosts(&site, "timer"), "");
    site.run(
        r"rm in-force.13; sed 's/m3/m4/g; s/0\.13/0.14/; s/generation: 1/generation: 2/' manifest.yaml >next
        for host in 11 12 14; do cp next in-force.$host; done; quorate poweroff --yes",
    );
    assert_eq!(hosts(&site, "timer"), "11 12 14");
}
