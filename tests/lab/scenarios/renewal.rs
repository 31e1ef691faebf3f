//! Certificates that a service of the site renews, without a person.

use crate::harness::master::{DropPlace, Master};
use crate::harness::network::CLIENT;
use crate::harness::writer::Writer;
use crate::harness::{Lab, wait};
use anyhow::{Context as _, ensure};
use quorate_master::status::{Certificate, Status};
use std::fs::{self, File};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command};
use std::time::Duration;

/// The service stands beside the masters, at the address of their clients.
const PORT: u16 = 8443;
/// Of the 30 days that certificates are valid, so many have passed.
const AGE: Duration = Duration::from_secs(25 * 24 * 3600);
/// The least that a renewed one is valid for, in days.
const RENEWED_DAYS: i64 = 28;
/// With what each API server shows to its clients.
const API: &str = "  api: { serving: true }\n  networks: { services: [10.96.0.0/12] }\n  etcd:";
/// For the service, and for a run of each master.
const RENEWED_WITHIN: Duration = Duration::from_secs(90);

/// The signing service.
struct Service(Child);

impl Drop for Service {
    fn drop(&mut self) {
        let _gone = self.0.kill();
        let _reaped = self.0.wait();
    }
}

impl Service {
    fn start(lab: &Lab, program: &str, pki: &Path) -> anyhow::Result<Self> {
        let [certificate, key] = lab.desk.server_certificate(CLIENT)?;
        fs::write(pki.join("service.crt"), certificate)?;
        fs::write(pki.join("service.key"), key)?;
        let log = File::create(pki.join("service.log"))?;
        let service = Self(
            Command::new(program)
                .arg(pki)
                .args([format!("{CLIENT}:{PORT}"), "30".into()])
                .stderr(log.try_clone()?)
                .stdout(log)
                .spawn()?,
        );
        wait::until("the signing service", RENEWED_WITHIN, |_, _| {}, || Ok(TcpStream::connect((CLIENT, PORT))?))?;
        Ok(service)
    }
}

pub fn a_service_of_the_site_renews_the_certificates_of_all_masters(lab: &mut Lab) -> anyhow::Result<()> {
    let install = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/etcd/install.sh");
    let kept = Command::new(install).args(["est", "--kept"]).output()?;
    if !kept.status.success() {
        let (name, why) = ("a_service_of_the_site_renews_the_certificates", String::from_utf8_lossy(&kept.stderr));
        println!("SKIPPED {name}: {}", why.trim());
        return Ok(());
    }
    let program = String::from_utf8(kept.stdout)?.trim().to_owned();
    lab.wipe_all()?;
    lab.boot_all()?;
    lab.desk.prepare_edited(|starter| starter.replacen("  etcd:", API, 1))?;
    let manifest = lab.desk.manifest();
    let pki = manifest.parent().context("the desk has a place")?.join("pki");
    let url = format!("https://{CLIENT}:{PORT}/.well-known/est");
    let renewal = format!("\", renewal: {{ url: \"{url}\", servingUrl: \"{url}/apiserver\" }} }}   # bundles");
    let text = fs::read_to_string(&manifest)?;
    ensure!(text.contains("\" }   # bundles"), "no line to add the service to:\n{text}");
    fs::write(&manifest, text.replace("\" }   # bundles", &renewal))?;
    fs::remove_file(manifest.with_extension("yaml.sig"))?;
    lab.desk.quorate(&["sign", "manifest.yaml", "--key", "admin"])?;
    for master in &lab.masters {
        let mut files = lab.desk.drop_for(master)?;
        files[0].1 = lab.desk.bundle_of_before(master, AGE)?;
        let files: Vec<_> = files.iter().map(|(name, bytes)| (*name, &bytes[..])).collect();
        master.put_drop(DropPlace::Run, &files)?;
    }
    // The service is down: the certificates in force go on, status says why, and people see the requests.
    lab.await_converged()?;
    for master in &lab.masters {
        wait::until(
            "the reason",
            RENEWED_WITHIN,
            |_, _| {},
            || {
                let told = master.must("quorate", &["status"])?;
                let has_all = ["did not renew it", "expires in 4 days"].iter().all(|words| told.contains(words));
                ensure!(has_all, "{}:\n{told}", master.name);
                Ok(())
            },
        )?;
        master.must("quorate", &["enrol"])?;
    }
    let before: Vec<Shown> = lab.masters.iter().map(shown).collect::<anyhow::Result<_>>()?;

    let _service = Service::start(lab, &program, &pki)?;
    let writer = Writer::start(lab)?;
    for master in &lab.masters {
        // An hour passes.
        fs::remove_file(master.root()?.join("run/quorate/enrol/service.json"))?;
    }
    let (_, took) = wait::until(
        "renewed certificates",
        RENEWED_WITHIN,
        |_, _| {},
        || {
            for master in &lab.masters {
                master.must("systemctl", &["start", "quorate-reconcile.service"])?;
                let days = days_left(master)?;
                ensure!(days >= RENEWED_DAYS, "the certificate of {} ends in {days} days", master.name);
            }
            lab.converged()
        },
    )?;
    let written = writer.end()?;
    println!("    three masters renewed in {:.1} s; {written:?}", took.as_secs_f32());
    for (master, before) in lab.masters.iter().zip(before) {
        let after = shown(master)?;
        ensure!(after.key == before.key, "{} has another key", master.name);
        ensure!(after.etcd == before.etcd, "the member of {} was started again", master.name);
        ensure!(after.certificates.iter().zip(&before.certificates).all(|(new, old)| new != old), "{}", master.name);
        master.status_is_fine()?;
    }
    let log = fs::read_to_string(pki.join("service.log"))?;
    ensure!(log.matches("signed ").count() == 3 * lab.masters.len(), "not each certificate once:\n{log}");
    Ok(())
}

/// Shows what a master has, and what must not change with its certificates.
struct Shown {
    key: String,
    etcd: String,
    /// Its own, what its API server shows to etcd, and what that shows to clients.
    certificates: Vec<String>,
}

fn shown(master: &Master) -> anyhow::Result<Shown> {
    let handed_over = |name: &str| master.must("cat", &[&format!("/run/quorate/apiserver/{name}")]);
    Ok(Shown {
        key: master.must("cat", &["/run/quorate/etcd/node.key"])?,
        etcd: master.unit("quorate-etcd.service", "MainPID")?,
        certificates: vec![
            master.must("cat", &["/run/quorate/etcd/node.crt"])?,
            handed_over("apiserver-etcd-client.crt")?,
            handed_over("apiserver.crt")?,
        ],
    })
}

fn days_left(master: &Master) -> anyhow::Result<i64> {
    let status: Status = serde_json::from_str(&master.must("quorate", &["status", "--json"])?)?;
    let own = status.certificates.iter().find(|seen| seen.certificate == Certificate::Node);
    Ok(own.context("no certificate")?.not_after.duration_since(jiff::Timestamp::now()).as_hours() / 24)
}
