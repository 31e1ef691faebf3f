//! Runs kubeadm, kubectl and kubelet. Arguments never hold a secret.

use super::proxy;
use quorate_base::durable::failed;
use quorate_base::paths::Paths;
use quorate_base::sanitize;
use quorate_model::kubernetes::pod::SECTIONS;
use quorate_model::kubernetes::version::Version;
use quorate_model::kubernetes::{Error, Result};
use std::io::{self, BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

/// kubeadm prints its warnings first and its error last.
const ERROR_LINES: usize = 12;
const NOISE: [&str; 2] = ["--v=5", "Ignored configuration document"];

pub(super) fn run(program: &str, words: &[&str]) -> Result<String> {
    run_with(program, words, &[])
}

#[expect(clippy::disallowed_methods, reason = "these programs are Kubernetes' interface")]
fn run_with(program: &str, words: &[&str], variables: &[(&str, &Path)]) -> Result<String> {
    let mut command = Command::new(program);
    // From 1.34 on, root's ~/.kube/kuberc changes kubectl's defaults.
    command.env_remove("KUBECONFIG").env("KUBERC", "off").envs(proxy::environment());
    let output = output_of(command.args(words).envs(variables.iter().copied()), program).map_err(|error| {
        Error::Failed(format!(
            "cannot run '{program}': {error}; install its package, or build the image with KUBERNETES=RELEASE"
        ))
    })?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let errors = String::from_utf8_lossy(&output.stderr);
    let lines: Vec<_> =
        errors.lines().filter(|line| !NOISE.iter().any(|it| line.contains(it))).map(sanitize::line).collect();
    let verbs: Vec<_> = words.iter().copied().take_while(|word| !word.starts_with('-')).collect();
    let said = lines[lines.len().saturating_sub(ERROR_LINES)..].join(" ");
    Err(Error::Failed(format!("'{program} {}' failed ({}): {said}", verbs.join(" "), output.status)))
}

/// Runs `command`, and reports each phase that kubeadm prints. The rest of such a line may hold a token.
fn output_of(command: &mut Command, program: &str) -> io::Result<Output> {
    let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    let pipe = child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?;
    let read = move || -> io::Result<Vec<u8>> {
        let (mut pipe, mut all) = (BufReader::new(pipe), Vec::new());
        while let length @ 1.. = pipe.read_until(b'\n', &mut all)? {
            let line = String::from_utf8_lossy(&all[all.len() - length..]);
            let phase =
                line.strip_prefix('[').filter(|_| program.ends_with("kubeadm")).and_then(|it| it.split_once(']'));
            if let Some((phase, rest)) = phase {
                let component = SECTIONS.iter().find(|it| rest.contains(it.0)).map(|it| format!(", {}", it.0));
                report(format_args!("kubeadm is at {phase}{}", component.unwrap_or_default()));
            }
        }
        Ok(all)
    };
    std::thread::scope(|scope| {
        let (reader, output) = (scope.spawn(read), child.wait_with_output()?);
        Ok(Output { stdout: reader.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?, ..output })
    })
}

/// Tells the workstation what this host waits for.
pub(super) fn report(state: impl std::fmt::Display) {
    quorate_base::warnln!("{}{}", quorate_base::out::PROGRESS, sanitize::line(&state.to_string()));
}

/// Returns a file with `text` that only root reads, and that is removed when it is dropped.
pub(super) fn private_file(paths: &Paths, text: &str) -> Result<tempfile::NamedTempFile> {
    let mut file = tempfile::NamedTempFile::new_in(paths.run()).map_err(failed("create a file in", &paths.run()))?;
    file.write_all(text.as_bytes()).map_err(failed("write", file.path()))?;
    Ok(file)
}

/// Runs a kubeadm with `configuration` in a private file.
pub(super) fn configured(paths: &Paths, kubeadm: &str, words: &[&str], configuration: &str) -> Result<String> {
    let file = private_file(paths, configuration)?;
    run(kubeadm, &[words, &["--config", &file.path().to_string_lossy()]].concat())
}

/// Has kubeadm write the static pods into `stage`.
pub(super) fn stage_pods(paths: &Paths, kubeadm: &str, configuration: &str, stage: &Path) -> Result {
    let file = private_file(paths, configuration)?;
    let words = ["init", "phase", "control-plane", "all", "--dry-run", "--config", &file.path().to_string_lossy()];
    run_with(kubeadm, &words, &[("KUBEADM_INIT_DRYRUN_DIR", stage)]).map(drop)
}

/// Runs kubectl as the administrator, against the VIP.
pub(super) fn kubectl(paths: &Paths, words: &[&str]) -> Result<String> {
    let user = format!("--kubeconfig={}", paths.kubernetes().join("admin.conf").display());
    let cache = format!("--cache-dir={}", paths.run().join("kubectl").display());
    run("kubectl", &[words, &[&user, &cache, "--request-timeout=15s"]].concat())
}

pub(super) fn version(text: &str) -> Result<Version> {
    Version::within(text)
        .ok_or_else(|| Error::Failed(format!("'{}' names no Kubernetes version", sanitize::line(text))))
}

pub(super) fn kubeadm_version(kubeadm: &str) -> Result<Version> {
    version(&run(kubeadm, &["version", "--output=short"])?)
}

pub(super) fn kubelet_version() -> Result<Version> {
    version(&run("kubelet", &["--version"])?)
}

/// Repeats `check` until it passes, for as long as kubeadm waits for a component.
pub(super) fn wait(check: impl FnMut() -> Result) -> Result {
    wait_unless(check, || None)
}

/// Does the same, but gives up as soon as `hopeless` has a reason.
#[expect(clippy::disallowed_methods, reason = "a driver: it waits by the real clock")]
pub(super) fn wait_unless(mut check: impl FnMut() -> Result, hopeless: impl Fn() -> Option<Error>) -> Result {
    let (start, mut reported) = (std::time::Instant::now(), String::new());
    while let Err(error) = check() {
        let state = format!("{} yet", error.to_string().split(": ").next().unwrap_or_default());
        if state != reported {
            report(&state);
            reported = state;
        }
        hopeless().map_or(Ok(()), Err)?;
        if start.elapsed() > Duration::from_secs(240) {
            let logs = "see 'journalctl -u kubelet' and /var/log/pods on that master";
            return Err(Error::Failed(format!("not healthy after 4 minutes: {error}; {logs}")));
        }
        std::thread::sleep(Duration::from_millis(500));
    }
    Ok(())
}
