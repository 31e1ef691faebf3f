//! One fault at a time: the first finding names it, no other one raises an alarm, and its remedy repairs it.

use crate::harness::master::{DropPlace, Master};
use crate::harness::network::{self, Cable};
use crate::harness::{Lab, wait};
use anyhow::{Context as _, Result, ensure};
use std::time::Duration;

const SHOWN_WITHIN: Duration = Duration::from_secs(45);
/// m1 holds the VIP and leads etcd. m2 and m3 are struck.
const HOLDER: usize = 0;
const VICTIM: usize = 2;

enum Act {
    /// A shell command on m3.
    Shell(&'static str),
    Lab(fn(&mut Lab) -> Result<()>),
    /// The quoted command of the remedy that begins like this, on m3.
    Printed(&'static str),
}

struct Fault {
    strike: Act,
    reader: usize,
    /// Words of the first finding's headline, and of its remedy.
    named: &'static str,
    advised: &'static str,
    repair: &'static [Act],
}

use Act::{Printed, Shell};

const BOOT: Act = Act::Lab(Lab::boot_all);
const OPEN: Act = Shell("nft delete table inet fault; nft delete table netdev fault; true");
const UNMASK: &[Act] = &[Printed("systemctl unmask"), Shell("systemctl start quorate-reconcile")];
const RECONCILE: Act = Printed("quorate reconcile");
const REVERT: &[Act] =
    &[Shell("rm /run/systemd/system/quorate-*.service.d/fault.conf"), Printed("systemctl daemon-reload")];

const fn fault(
    strike: Act,
    reader: usize,
    named: &'static str,
    advised: &'static str,
    repair: &'static [Act],
) -> Fault {
    Fault { strike, reader, named, advised, repair }
}

macro_rules! dropping {
    ($rule:literal) => {
        Shell(concat!(
            "nft 'table netdev fault { chain i { type filter hook ingress device eth0 priority 0; ",
            $rule,
            " drop; }; }'"
        ))
    };
}

macro_rules! overriding {
    ($unit:literal, $line:literal) => {
        Shell(concat!(
            "d=/run/systemd/system/",
            $unit,
            ".service.d; mkdir -p $d; printf '[Service]\\n",
            $line,
            "\\n' >$d/fault.conf; ",
            "systemctl daemon-reload; systemctl restart --no-block ",
            $unit
        ))
    };
}

const FAULTS: &[Fault] = &[
    fault(Act::Lab(|lab| lab.masters[VICTIM].cut_power()), HOLDER, "m3 does not answer", "check m3 (power", &[BOOT]),
    fault(
        Act::Lab(|lab| lab.masters[VICTIM].freeze()),
        HOLDER,
        "m3 does not answer",
        "check m3 (power",
        &[Act::Lab(|lab| lab.masters[VICTIM].thaw())],
    ),
    fault(
        Act::Lab(|lab| lab.masters[VICTIM].set_cable(Cable::Cut)),
        VICTIM,
        "eth0 has no carrier",
        "check the cable",
        &[Act::Lab(|lab| lab.masters[VICTIM].set_cable(Cable::Plugged))],
    ),
    fault(
        Act::Lab(|lab| lab.masters[1].block(&lab.masters[VICTIM])),
        VICTIM,
        "m3 does not hear m2",
        "check the cables, switch ports and filters",
        &[Act::Lab(|_| network::unite())],
    ),
    fault(dropping!("ip protocol 112"), VICTIM, "m3 gets no VRRP from", "allow IP protocol 112", &[OPEN]),
    fault(
        Shell(
            "nft 'table inet fault { chain i { type filter hook input priority -300; tcp dport 2380 drop; tcp sport 2380 drop; }; }'",
        ),
        VICTIM,
        "[etcd-stranded]",
        "TCP port 2380",
        &[OPEN],
    ),
    fault(Shell("systemctl mask --now quorate-etcd"), VICTIM, "quorate-etcd.service is masked", "unmask", UNMASK),
    fault(
        Shell("systemctl stop quorate-vrrpd"),
        VICTIM,
        "quorate-vrrpd.service does not run",
        "starts it",
        &[RECONCILE],
    ),
    fault(Shell("systemctl mask --now quorate-vrrpd"), VICTIM, "quorate-vrrpd.service is masked", "unmask", UNMASK),
    fault(
        Shell("systemctl stop quorate-reconcile.timer"),
        VICTIM,
        "quorate-reconcile.timer does not run",
        "systemctl start",
        &[Printed("systemctl start")],
    ),
    fault(
        overriding!("quorate-etcd", "ReadWritePaths=/missing"),
        VICTIM,
        "systemd could not start quorate-etcd.service",
        "systemctl cat",
        REVERT,
    ),
    fault(
        overriding!("quorate-vrrpd", "ExecStart=\\nExecStart=/missing"),
        VICTIM,
        "systemd could not start quorate-vrrpd.service",
        "systemctl cat",
        REVERT,
    ),
    fault(
        Shell("quorate maintenance begin --reason fan --wait 1m"),
        VICTIM,
        "[in-maintenance]",
        "maintenance end",
        &[Printed("quorate maintenance end")],
    ),
    fault(
        Shell("quorate maintenance begin --reason fan --wait 1m && systemctl stop quorate-etcd"),
        HOLDER,
        "m3 is in maintenance",
        "maintenance end",
        &[Printed("quorate maintenance end")],
    ),
    fault(
        Act::Lab(|lab| {
            lab.masters[VICTIM].put_drop(DropPlace::Etc, &[("manifest.yaml.sig", b"x"), ("manifest.yaml", b"x")])
        }),
        VICTIM,
        "[manifest-refused]",
        "remove the drop",
        &[Shell("rm /etc/quorate/drop/manifest.yaml*; quorate reconcile")],
    ),
    fault(
        Act::Lab(|lab| {
            lab.masters[VICTIM].fill_disk()?;
            lab.masters[VICTIM].must("systemctl", &["kill", "--signal=KILL", "quorate-etcd"]).map(drop)
        }),
        VICTIM,
        "is full",
        "free space there",
        &[Act::Lab(|lab| lab.masters[VICTIM].free_disk()), Shell("systemctl start quorate-reconcile")],
    ),
    fault(
        Act::Lab(|lab| lab.masters[1..].iter_mut().try_for_each(Master::cut_power)),
        HOLDER,
        "etcd has no quorum",
        "bring masters back",
        &[BOOT],
    ),
];

/// Returns the first finding of the screen, once it is the only one above a note.
fn only_cause(master: &Master) -> Result<String> {
    let screen = String::from_utf8(master.ask("quorate", &["status"])?.stdout)?;
    let mut findings =
        screen.split("\n\n").filter(|block| block.contains("\n  do   ") || block.contains("\n  until  "));
    let first = findings.next().with_context(|| format!("no finding:\n{screen}"))?;
    ensure!(findings.all(|other| other.starts_with("note ")), "more than one alarm:\n{screen}");
    Ok(first.to_owned())
}

fn act(lab: &mut Lab, act: &Act, remedy: &str) -> Result<()> {
    let command = match act {
        Act::Lab(act) => return act(lab),
        Shell(command) => command,
        Printed(start) => remedy.split('\'').find(|quoted| quoted.starts_with(start)).context("it is not printed")?,
    };
    lab.masters[VICTIM].must("sh", &["-c", command]).map(drop)
}

fn await_fine(lab: &Lab) -> Result<()> {
    lab.await_converged()?;
    wait::until("fine masters", SHOWN_WITHIN, |_, _| {}, || lab.masters.iter().try_for_each(Master::status_is_fine))
        .map(drop)
}

pub fn the_first_finding_names_each_single_fault_and_its_remedy_repairs_it(lab: &mut Lab) -> Result<()> {
    lab.converge()?;
    lab.masters[VICTIM].cut_power()?;
    lab.masters[VICTIM].give_disk()?;
    lab.boot_all()?;
    let mut unnamed = Vec::new();
    for Fault { strike, reader, named, advised, repair } in FAULTS {
        await_fine(lab)?;
        for _ in 0..2 {
            let holder = lab.holder()?;
            if holder != HOLDER {
                lab.masters[holder].must("systemctl", &["restart", "quorate-vrrpd"])?;
                await_fine(lab)?;
            }
        }
        lab.have_lead(HOLDER)?;
        // A run that is due would repair some faults before status is read.
        std::thread::sleep(Duration::from_secs(3));
        lab.masters[VICTIM].must("systemctl", &["start", "quorate-reconcile"])?;
        act(lab, strike, "")?;
        let mut first = String::new();
        let shown = wait::until(
            named,
            SHOWN_WITHIN,
            |_, _| {},
            || {
                first = only_cause(&lab.masters[*reader])?;
                let (headline, rest) = first.split_once('\n').unwrap_or_default();
                ensure!(headline.contains(named) && rest.contains(advised), "the first finding is:\n{first}");
                Ok(())
            },
        );
        println!("{first}\n");
        unnamed.extend(shown.err().map(|error| format!("{error:#}")));
        for step in *repair {
            act(lab, step, &first).with_context(|| format!("the repair of '{named}' after {}", unnamed.join("\n")))?;
        }
    }
    await_fine(lab)?;
    lab.masters[VICTIM].cut_power()?;
    lab.masters[VICTIM].take_disk_back()?;
    ensure!(unnamed.is_empty(), "{}", unnamed.join("\n\n"));
    lab.converge()
}
