//! A real Kubernetes API server on each master, and clients of it at the VIP.

use super::master::Master;
use super::network::{VIP, VIP6};
use super::{Lab, desk, must};
use anyhow::{Context as _, ensure};
use quorate_base::tls::{self, Presented, Rule};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ClientConnection, StreamOwned};
use std::io::{Read as _, Write as _};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

/// The port of the API servers.
pub const PORT: u16 = 6443;
/// The user that 'spec.api' names: a user that every Debian has and that is not root.
pub const USER: &str = "nobody";
/// The directory in which reconcile puts what the API server shows to etcd.
pub const HANDED_OVER: &str = "/run/quorate/apiserver";
const UNIT: &str = "/etc/systemd/system/kube-apiserver.service";
/// The range of its services.
const SERVICES: &str = "10.96.0.0/16";
/// A connection of the lab's own client.
type Secured = StreamOwned<ClientConnection, TcpStream>;
/// By which the lab's own client is known; without it only health and version are answered.
pub const TOKEN: &str = "of-the-lab-alone";

/// Returns the directory of the programs that `tests/kube/install` keeps; why there is none, otherwise.
pub fn kept() -> Result<PathBuf, String> {
    let install = super::checkout().join("tests/kube/install");
    let output = Command::new(&install).arg("--kept").output();
    let output = output.map_err(|error| format!("cannot run '{}': {error}", install.display()))?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    if output.status.success() { Ok(text(&output.stdout).into()) } else { Err(text(&output.stderr)) }
}

/// Returns the same directory, or prints why `scenario` is skipped.
pub fn kept_or_skip(scenario: &str) -> Option<PathBuf> {
    kept().inspect_err(|why| println!("SKIPPED {scenario}: {why}")).ok()
}

/// Returns which Kubernetes these are, by the name of their directory: a build with Go does not know its version.
pub fn version(programs: &Path) -> &str {
    programs.file_name().and_then(|name| name.to_str()?.strip_prefix("kube-")).unwrap_or("of unknown version")
}

/// Returns the starter manifest of the lab with an API server, and with the probe that `quorate init` wrote.
pub fn with_api(starter: &str) -> String {
    let rest = starter.replace(desk::ETCD_PROBE, desk::API_PROBE);
    let api = format!("  api: {{ user: {USER}, serving: true }}\n  networks: {{ services: [{SERVICES}] }}\n");
    rest.replace("\nspec:\n", &format!("\nspec:\n{api}"))
}

/// Returns the same with a VIP in both families.
pub fn with_api_at_both(starter: &str) -> String {
    with_api(starter).replace(&format!("addresses: [{VIP}]"), &format!("addresses: [{VIP}, \"{VIP6}\"]"))
}

/// Returns the unit as docs/own-api-server.md has it, with what a test needs instead of a site's own certificates and
/// rules.
fn unit(master: &Master) -> String {
    let address = master.address;
    format!(
        "[Unit]\n\
         Description=Kubernetes API server\n\
         After=network-online.target quorate-etcd.service\n\
         # At shutdown the VIP leaves first, while this server still answers.\n\
         Before=quorate-vrrpd.service\n\
         [Service]\n\
         Type=exec\n\
         User={USER}\n\
         RuntimeDirectory=kube\n\
         ExecStart=/var/kube/kube-apiserver --etcd-servers=https://127.0.0.1:2379 \
         --etcd-cafile={HANDED_OVER}/ca.crt --etcd-certfile={HANDED_OVER}/apiserver-etcd-client.crt \
         --etcd-keyfile={HANDED_OVER}/apiserver-etcd-client.key --tls-cert-file={HANDED_OVER}/apiserver.crt \
         --tls-private-key-file={HANDED_OVER}/apiserver.key --cert-dir=/run/kube --secure-port={PORT} \
         --advertise-address={address} --service-cluster-ip-range={SERVICES} \
         --service-account-issuer=https://kubernetes.default.svc --service-account-key-file=/var/kube/sa.pub \
         --service-account-signing-key-file=/var/kube/sa.key --shutdown-delay-duration=3s \
         --shutdown-watch-termination-grace-period=2s --authorization-mode=RBAC \
         --token-auth-file=/var/kube/tokens.csv\n\
         # Also when it is stopped alone; as root, for it has another user.\n\
         ExecStop=-+/usr/bin/systemctl stop quorate-vrrpd.service\n\
         ExecStopPost=-+/usr/bin/systemctl --no-block start quorate-vrrpd.service\n\
         Restart=always\n\
         RestartSec=1s\n"
    )
}

impl Master {
    /// Starts its API server anew, with each of these words of its unit in place of the one before it.
    pub fn restart_api_server(&self, changes: &[(&str, &str)]) -> anyhow::Result<()> {
        let mut unit = unit(self);
        for (usual, other) in changes {
            ensure!(unit.contains(usual), "the unit has no '{usual}'");
            unit = unit.replace(usual, other);
        }
        self.put_file(UNIT, unit.as_bytes())?;
        self.must("systemctl", &["daemon-reload"])?;
        self.must("systemctl", &["restart", "kube-apiserver.service"]).map(drop)
    }
}

impl Lab {
    /// Starts an API server on every master, with one key for all.
    pub fn start_api_servers(&mut self, programs: &Path) -> anyhow::Result<()> {
        self.api_servers = Some(programs.to_owned());
        let key = rcgen::KeyPair::generate()?;
        for master in &self.masters {
            let place = master.var().join("kube");
            std::fs::create_dir_all(&place)?;
            std::fs::copy(programs.join("kube-apiserver"), place.join("kube-apiserver")).context("kube-apiserver")?;
            std::fs::write(place.join("sa.key"), key.serialize_pem())?;
            std::fs::write(place.join("sa.pub"), key.public_key_pem())?;
            std::fs::write(place.join("tokens.csv"), format!("{TOKEN},lab,1,system:masters\n"))?;
        }
        self.restart_api_servers()
    }

    /// Starts those that do not run: what is not below `/var` is gone after a boot, and all of it with the disk.
    pub fn restart_api_servers(&self) -> anyhow::Result<()> {
        let places = || self.masters.iter().map(|master| master.var().join("kube"));
        if let Some(whole) = places().find(|place| place.join("tokens.csv").exists()) {
            for lost in places().filter(|place| !place.exists()) {
                must(Command::new("cp").arg("--archive").arg(&whole).arg(lost))?;
            }
        }
        for master in self.masters.iter().filter(|master| self.api_servers.is_some() && master.is_on()) {
            if std::fs::read_to_string(master.root()?.join(&UNIT[1..])).ok() != Some(unit(master)) {
                master.put_file(UNIT, unit(master).as_bytes())?;
                master.must("systemctl", &["daemon-reload"])?;
            }
            master.must("systemctl", &["start", "kube-apiserver.service"])?;
        }
        Ok(())
    }
}

impl Lab {
    /// Returns the real kubectl, of a user who knows the VIP and the CA of the API servers.
    pub fn kubectl(&self, arguments: &[&str]) -> anyhow::Result<Command> {
        let programs = self.api_servers.as_ref().context("the lab has no API servers")?;
        let ca = self.desk.api_server_ca_file();
        let config = ca.with_file_name("kubeconfig");
        std::fs::write(
            &config,
            format!(
                "apiVersion: v1\nkind: Config\ncurrent-context: lab\n\
                 clusters: [{{ name: lab, cluster: {{ server: 'https://{VIP}:{PORT}', certificate-authority: '{}' }} }}]\n\
                 users: [{{ name: lab, user: {{ token: {TOKEN} }} }}]\n\
                 contexts: [{{ name: lab, context: {{ cluster: lab, user: lab }} }}]\n",
                ca.display()
            ),
        )?;
        let mut kubectl = Command::new(programs.join("kubectl"));
        kubectl.arg("--kubeconfig").arg(&config).arg("--cache-dir").arg(config.with_file_name("cache")).args(arguments);
        Ok(kubectl)
    }
}

/// Returns a request to the API server at the VIP: its status, within this time.
pub fn get(path: &str, limit: Duration) -> anyhow::Result<u16> {
    let mut stream = ask(path, limit)?;
    status(&mut stream)
}

/// Does the same at a master's own address.
pub fn get_at(address: Ipv4Addr, path: &str, limit: Duration) -> anyhow::Result<u16> {
    get_through(SocketAddr::from((address, PORT)), path, limit)
}

/// Does the same at any port, such as that of a load balancer.
pub fn get_through(server: SocketAddr, path: &str, limit: Duration) -> anyhow::Result<u16> {
    status(&mut send(TcpStream::connect_timeout(&server, limit)?, &format!("GET {path} HTTP/1.1"), limit)?)
}

/// Sends an object to the API server at the VIP, and returns the status.
pub fn post(path: &str, object: &str, limit: Duration) -> anyhow::Result<u16> {
    let mut stream = secured(connect(limit)?, limit)?;
    write_request(&mut stream, &format!("POST {path} HTTP/1.1"), object)?;
    status(&mut stream)
}

/// Opens a connection to the VIP and says nothing.
pub fn connect(limit: Duration) -> anyhow::Result<TcpStream> {
    Ok(TcpStream::connect_timeout(&SocketAddr::from((VIP, PORT)), limit)?)
}

/// Makes a request whose answer does not end: how it ended.
pub fn watch_at(
    vip: IpAddr,
    path: &str,
    limit: Duration,
) -> anyhow::Result<impl FnOnce() -> std::io::Result<()> + Send + use<>> {
    let stream = TcpStream::connect_timeout(&SocketAddr::from((vip, PORT)), limit)?;
    let mut stream = send(stream, &format!("GET {path} HTTP/1.1"), limit)?;
    let code = status(&mut stream)?;
    ensure!(code == 200, "{path} answers {code}");
    Ok(move || {
        let mut piece = [0; 4096];
        while stream.read(&mut piece)? > 0 {}
        Ok(())
    })
}

/// Opens an answer that does not end, without chunks: HTTP 1.0 has none.
pub fn stream(path: &str, limit: Duration) -> anyhow::Result<impl std::io::Read + use<>> {
    let mut stream = send(connect(limit)?, &format!("GET {path} HTTP/1.0"), limit)?;
    let code = status(&mut stream)?;
    ensure!(code == 200, "{path} answers {code}");
    Ok(stream)
}

/// A connection to the VIP for one request after the other.
#[derive(Debug)]
pub struct Exchange {
    stream: Secured,
}

impl Exchange {
    /// Opens one; each answer may take `limit`.
    pub fn open(limit: Duration) -> anyhow::Result<Self> {
        Self::open_at((VIP, PORT).into(), limit)
    }

    /// Opens one to another address or port.
    pub fn open_at(server: SocketAddr, limit: Duration) -> anyhow::Result<Self> {
        Ok(Self { stream: secured(TcpStream::connect_timeout(&server, limit)?, limit)? })
    }

    /// Makes a request; its status and what came with it.
    pub fn ask(&mut self, method: &str, path: &str, body: &str) -> anyhow::Result<(u16, Vec<u8>)> {
        write_request(&mut self.stream, &format!("{method} {path} HTTP/1.1"), body)?;
        let head = head(&mut self.stream)?;
        let length =
            head.lines().find_map(|line| line.to_ascii_lowercase().strip_prefix("content-length: ")?.parse().ok());
        let mut answer = vec![0; length.with_context(|| format!("an answer without a length: {head}"))?];
        self.stream.read_exact(&mut answer)?;
        Ok((code(&head)?, answer))
    }
}

fn ask(path: &str, limit: Duration) -> anyhow::Result<Secured> {
    send(connect(limit)?, &format!("GET {path} HTTP/1.1"), limit)
}

/// Sends a request with this first line over a new connection.
fn send(stream: TcpStream, request: &str, limit: Duration) -> anyhow::Result<Secured> {
    let mut stream = secured(stream, limit)?;
    write_request(&mut stream, request, "")?;
    Ok(stream)
}

fn secured(stream: TcpStream, limit: Duration) -> anyhow::Result<Secured> {
    let provider = quorate_base::tls::provider();
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
    let config = Arc::new(tls::judged_by(builder, AnyServer).with_no_client_auth());
    stream.set_read_timeout(Some(limit))?;
    stream.set_write_timeout(Some(limit))?;
    let connection = ClientConnection::new(config, ServerName::IpAddress(std::net::IpAddr::from(VIP).into()))?;
    Ok(StreamOwned::new(connection, stream))
}

fn write_request(stream: &mut Secured, request: &str, body: &str) -> anyhow::Result<()> {
    write!(
        stream,
        "{request}\r\nHost: {VIP}\r\nAuthorization: Bearer {TOKEN}\r\nUser-Agent: lab\r\n\
         Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    )?;
    Ok(stream.flush()?)
}

fn status(stream: &mut impl std::io::Read) -> anyhow::Result<u16> {
    code(&head(stream)?)
}

fn code(head: &str) -> anyhow::Result<u16> {
    head.split(' ').nth(1).and_then(|code| code.parse().ok()).with_context(|| format!("no HTTP: {head}"))
}

fn head(stream: &mut impl std::io::Read) -> anyhow::Result<String> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        let mut octet = [0; 1];
        ensure!(stream.read(&mut octet)? == 1, "the answer ends early");
        head.extend(octet);
    }
    Ok(String::from_utf8_lossy(&head).into_owned())
}

/// Fails unless a client that trusts `ca` alone and comes by `name` takes what the API server at the VIP shows.
pub fn verified(ca: &[u8], name: &str) -> anyhow::Result<()> {
    let mut roots = rustls::RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(ca)?)?;
    let provider = quorate_base::tls::provider();
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
    let config = builder.with_root_certificates(roots).with_no_client_auth();
    let limit = Duration::from_secs(5);
    let mut stream = TcpStream::connect_timeout(&SocketAddr::from((VIP, PORT)), limit)?;
    stream.set_read_timeout(Some(limit))?;
    stream.set_write_timeout(Some(limit))?;
    let mut connection = ClientConnection::new(Arc::new(config), ServerName::try_from(name.to_owned())?)?;
    while connection.is_handshaking() {
        connection.complete_io(&mut stream).with_context(|| format!("as '{name}'"))?;
    }
    Ok(())
}

/// Takes any certificate: what these clients measure is when they get an answer.
#[derive(Debug)]
struct AnyServer;

impl Rule for AnyServer {
    fn judge(&self, _: &Presented<'_>) -> Result<(), rustls::Error> {
        Ok(())
    }
}
