//! The version of an image that a manifest names, from a directory and from a real HTTPS server: what comes is what the
//! signature vouches for, and whatever else happens is said and changes nothing.

use crate::carrier::Host;
use quorate_base::ident::Digest;
use quorate_testkit::server::{Answer, Pages, Server};
use std::fs;
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::process::Command;

const FETCH: &[&str] = &["image", "fetch"];
const INSTALL: &[&str] = &["image", "install"];
const HERE: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
const LIST: &str = "bareos_2.SHA256SUMS";
const KERNEL: &str = "bareos_2.efi";
const HASHES: &str = "bareos_2.verity.2c7357ed-ebd2-46d9-aec1-23d437ec2bf5.raw";
const ROOT: &str = "bareos_2.root.4f68bce3-e8cd-4db1-96e7-fbcaf984b709.raw";

/// Returns what a build of version 2 leaves: a kernel, a root of some pieces, and its hashes.
fn files() -> Vec<(&'static str, Vec<u8>)> {
    let root: Vec<u8> = (0..3_000_000_u32).flat_map(u32::to_le_bytes).collect();
    let files = vec![(KERNEL, b"a kernel".to_vec()), (HASHES, vec![7; 4096]), (ROOT, root)];
    let line = |(name, bytes): &(&str, Vec<u8>)| format!("{}  {name}\n", Digest::of(bytes));
    let list: String = files.iter().map(line).collect();
    [vec![(LIST, list.into_bytes())], files].concat()
}

fn content(name: &str) -> Vec<u8> {
    files().into_iter().find(|(file, _)| *file == name).unwrap().1
}

/// A host that runs version 1 and trusts the key beside it.
struct Master {
    host: Host,
    key: PathBuf,
    generation: u32,
}

impl Master {
    fn new() -> Self {
        let host = Host::new();
        let key = host.root.path().join("id");
        let made = Command::new("ssh-keygen").args(["-q", "-t", "ed25519", "-N", "", "-f"]).arg(&key).status();
        assert!(made.unwrap().success());
        let public = fs::read_to_string(key.with_extension("pub")).unwrap();
        let master = Self { host, key, generation: 0 };
        let signers = format!("ops@site namespaces=\"quorate-manifest\" {public}");
        master.put("usr/lib/quorate/trust/allowed_signers", signers.as_bytes());
        master.put("usr/lib/os-release", b"IMAGE_ID=bareos\nIMAGE_VERSION=1\n");
        master.put("boot/EFI/Linux/bareos_1.efi", b"");
        master
    }

    fn put(&self, place: &str, bytes: &[u8]) {
        let place = self.host.root.path().join(place);
        fs::create_dir_all(place.parent().unwrap()).unwrap();
        fs::write(place, bytes).unwrap();
    }

    /// Puts a manifest in force that asks for `version` from `source`, where the list has that digest.
    fn asks(&mut self, version: &str, source: &str, list: &[u8]) {
        self.generation += 1;
        let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("spec/examples/three-masters.yaml");
        let image = format!(
            "spec:\n  image: {{ version: \"{version}\", source: \"{source}\", sha256: {} }}\n",
            Digest::of(list)
        );
        let manifest = fs::read_to_string(example).unwrap();
        let manifest = manifest.replace("generation: 1\n", &format!("generation: {}\n", self.generation));
        let manifest = manifest.replacen("spec:\n", &image, 1);
        self.put("etc/quorate/drop/manifest.yaml", manifest.as_bytes());
        let dropped = self.host.root.path().join("etc/quorate/drop/manifest.yaml");
        let _former = fs::remove_file(dropped.with_extension("yaml.sig"));
        let mut sign = Command::new("ssh-keygen");
        sign.args(["-q", "-Y", "sign", "-n", "quorate-manifest", "-f"]).arg(&self.key).arg(&dropped);
        assert!(sign.output().unwrap().status.success());
        let (code, said) = self.host.quorate(&["reconcile", "--wait", "0s"]);
        assert!(code == 3 && !said.contains("refused drop"), "none of its masters, and in force all the same: {said}");
    }

    /// Returns what an act says; it ends well whatever came of it.
    fn says(&self, act: &[&str]) -> String {
        let (code, said) = self.host.quorate(act);
        assert_eq!(code, 0, "{said}");
        said
    }

    /// Returns where the files lie that came.
    fn staged(&self, name: &str) -> PathBuf {
        let place = self.host.root.path().join("var/lib/quorate/image").join(Digest::of(&content(LIST)).short());
        place.join(name)
    }
}

/// Returns a master that shall have version 2 from a directory, and the directory.
fn directory() -> (Master, PathBuf) {
    let mut master = Master::new();
    let place = master.host.root.path().join("srv/images");
    files().iter().for_each(|(name, bytes)| master.put(&format!("srv/images/{name}"), bytes));
    master.asks("2", "/srv/images", &content(LIST));
    (master, place)
}

#[test]
fn an_image_comes_from_a_directory_if_every_file_is_what_the_signature_vouches_for() {
    let (mut master, place) = directory();
    // Another list, and one that is not there.
    fs::write(place.join(LIST), "x").unwrap();
    let said = master.says(FETCH);
    assert!(said.contains("has the SHA-256") && said.contains("the manifest expects"), "{said}");
    fs::remove_file(place.join(LIST)).unwrap();
    assert!(master.says(FETCH).contains("bareos_2.SHA256SUMS' does not exist"));
    fs::write(place.join(LIST), content(LIST)).unwrap();
    // A file that was replaced, and half of one.
    fs::write(place.join(KERNEL), "another kernel").unwrap();
    let said = master.says(FETCH);
    assert!(said.contains("bareos_2.efi' has the SHA-256") && said.contains("the signed list says"), "{said}");
    fs::write(place.join(KERNEL), content(KERNEL)).unwrap();
    fs::write(place.join(ROOT), &content(ROOT)[..1_000_000]).unwrap();
    assert!(master.says(FETCH).contains(".raw' has the SHA-256"));
    assert!(master.says(INSTALL).contains("no image needs to be installed"), "what is not whole is not installed");
    fs::write(place.join(ROOT), content(ROOT)).unwrap();
    let said = master.says(FETCH);
    assert!(said.contains("image 2: the download is complete and verified"), "{said}");
    assert_eq!(fs::read(master.staged(ROOT)).unwrap(), content(ROOT));
    // What is no longer as it came is not installed, and comes once more.
    fs::write(master.staged(KERNEL), "another kernel").unwrap();
    assert!(master.says(INSTALL).contains("bareos_2.efi' has the SHA-256"));
    assert!(!master.staged(KERNEL).exists());
    master.says(FETCH);
    let said = master.says(INSTALL);
    assert!(said.contains("systemd-sysupdate cannot be run") && said.contains("systemd-container"), "{said}");
    assert!(master.staged(KERNEL).exists(), "what came is kept until it is installed");
    // An older version than the one that runs.
    master.put("usr/lib/os-release", b"IMAGE_ID=bareos\nIMAGE_VERSION=3\n");
    assert!(master.says(FETCH).contains("no image needs to be installed"));
    master.put("usr/lib/os-release", b"IMAGE_ID=bareos\nIMAGE_VERSION=1\n");
    // The source is gone: nothing that is here is lost.
    fs::rename(&place, place.with_extension("away")).unwrap();
    assert!(master.says(FETCH).contains("the download is complete"));
    master.asks("2", "/srv/images", b"another list");
    assert!(master.says(FETCH).contains("srv/images' does not exist"));
}

#[test]
fn half_a_download_goes_on_where_it_broke_off_and_a_server_may_be_away_false_or_unknown() {
    let page = |(name, bytes): &(&str, Vec<u8>)| (format!("/bareos/{name}"), Answer::file(bytes));
    let pages: Pages = files().iter().map(page).collect();
    let server = Server::start(HERE, "127.0.0.1", pages);
    let mut master = Master::new();
    master.asks("2", &server.url("/bareos/"), &content(LIST));
    let said = master.says(FETCH);
    assert!(said.contains("no usable CA for the image server") && said.contains("https-ca.pem"), "{said}");
    master.put("usr/lib/quorate/trust/https-ca.pem", server.ca_pem.as_bytes());
    let (root, path) = (content(ROOT), format!("/bareos/{ROOT}"));
    let head =
        |status: &str, bytes: usize| format!("HTTP/1.1 {status}\r\nContent-Length: {bytes}\r\n\r\n").into_bytes();
    // The line breaks in the middle; then the server goes on from there, which is right only for who asked for that.
    let half = root.len() / 2;
    server.answer(&path, Answer::Raw([head("200 OK", root.len()), root[..half].to_vec()].concat()));
    let said = master.says(FETCH);
    assert!(said.contains(".raw' broke off"), "{said}");
    let part = master.staged(&format!("{ROOT}.part"));
    let came = usize::try_from(fs::metadata(&part).unwrap().len()).unwrap();
    assert!(came > 0 && came <= half, "{came} bytes are kept");
    let rest = [head("206 Partial Content", root.len() - came), root[came..].to_vec()].concat();
    server.answer(&path, Answer::Raw(rest));
    assert!(master.says(FETCH).contains("the download is complete"));
    assert_eq!(fs::read(master.staged(ROOT)).unwrap(), root);
    // What is left of another file is no reason to fail: all of it comes once more.
    fs::remove_file(master.staged(ROOT)).unwrap();
    fs::write(&part, "something else").unwrap();
    server.answer(&path, Answer::file(&root));
    assert!(master.says(FETCH).contains("the download is complete"));
    fs::remove_file(master.staged(ROOT)).unwrap();
    server.answer(&path, Answer::status("404 Not Found", ""));
    assert!(master.says(FETCH).contains("is answered with '404 Not Found'"));
    drop(server);
    let said = master.says(FETCH);
    assert!(said.contains("cannot be reached") && said.contains("check the server"), "{said}");
}

#[test]
fn a_download_follows_redirects_to_trusted_https_servers_and_waits_for_a_busy_one() {
    let pages = files().iter().map(|(name, bytes)| (format!("/{name}"), Answer::file(bytes))).collect();
    let server = Server::start(HERE, "127.0.0.1", pages);
    let mirror = Server::start(HERE, "127.0.0.1", Pages::from([("*".into(), Answer::file(&content(KERNEL)))]));
    let mut master = Master::new();
    master.asks("2", &server.url("/"), &content(LIST));
    master.put("usr/lib/quorate/trust/https-ca.pem", server.ca_pem.as_bytes());
    let (path, signed) = (format!("/{KERNEL}"), mirror.url("/blob?token=hush"));
    let redirect = |to: &str| Answer::status("307 Temporary Redirect", &format!("Location: {to}\r\n"));
    let busy = |seconds| Answer::status("429 Too Many Requests", &format!("Retry-After: {seconds}\r\n"));
    let patient = [FETCH, &["--wait", "60s"]].concat();
    for (answer, expected) in [
        (redirect(&signed.replace("https", "http")), "not https://"),
        (redirect(&path), "redirects too often"),
        (redirect(&signed), "each server that it redirects to"),
        (busy(3600), "429"),
    ] {
        server.answer(&path, answer);
        let said = master.says(&patient);
        assert!(said.contains(expected) && !said.contains("hush") && !said.contains("trying again"), "{said}");
    }
    master.put("usr/lib/quorate/trust/https-ca.pem", format!("{}{}", server.ca_pem, mirror.ca_pem).as_bytes());
    server.answer(&path, Answer::Series(vec![busy(1), redirect(&signed)]));
    assert!(master.says(&patient).contains("the download is complete"));
}

#[tokio::test]
async fn a_server_that_sends_no_headers_is_given_up() {
    use quorate_system::https::{Client, FetchError, Redirects, trust};
    let silent = std::net::TcpListener::bind((HERE, 0)).unwrap();
    let tls = trust::key(Digest::of(b""), jiff::Timestamp::now()).unwrap().with_no_client_auth();
    let (client, url) =
        (Client::new(tls, Redirects::Follow).unwrap(), format!("https://{}", silent.local_addr().unwrap()));
    let sent = client.send(reqwest::Method::GET, &url, std::time::Duration::from_millis(50), |request| request).await;
    assert!(matches!(sent, Err(FetchError::Slow(..))), "{sent:?}");
}

#[test]
fn a_disk_without_room_takes_no_image_and_keeps_what_etcd_needs() {
    let (master, _) = directory();
    let place = master.host.root.path().join("var/lib/quorate/image");
    fs::create_dir_all(&place).unwrap();
    // A mount of its own, which ends with the program.
    let script = format!(
        "mount -t tmpfs -o size=64m tmpfs {0} && {1} image fetch --root {2}; echo \"left: $(ls -A {0})\"",
        place.display(),
        env!("CARGO_BIN_EXE_quorate"),
        master.host.root.path().display()
    );
    let ended = Command::new("unshare").args(["--mount", "sh", "-c", &script]).env_remove("JOURNAL_STREAM").output();
    let output = ended.unwrap();
    let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    if said.contains("permission denied") || said.contains("Operation not permitted") {
        println!("SKIPPED a_disk_without_room_takes_no_image_and_keeps_what_etcd_needs: no mount can be made here");
        return;
    }
    assert!(said.contains("MiB left") && said.contains("free space at"), "{said}");
    assert!(said.contains("left: \n"), "something is left: {said}");
}

/// Runs quorate with the real systemd-sysupdate of the image's tools, on a disk with two slots as the image has them.
/// The mounts end with it, and so does the loop device, which nothing holds then.
const SLOTS: &str = r#"set -e
tools=$1 root=$2 quorate=$3 transfers=$4
mkdir -p "$root/definitions" "$root/slots" "$root/usr/lib/systemd"
truncate -s 64M "$root/disk"
disk=$(losetup --find --show "$root/disk")
exec 9<"$disk"
losetup --detach "$disk"
mount --rbind "$tools" "$tools"
mount -t tmpfs tmpfs "$tools/tmp"
mount --rbind /dev "$tools/dev"
mount --rbind /sys "$tools/sys"
mount -t proc proc "$tools/proc"
mkdir -p "$tools/tmp/host"
mount --bind "$root" "$tools/tmp/host"
number=0
for slot in root:bareos_1:24M root-verity:bareos_1_verity:2M root:_empty:24M root-verity:_empty:2M; do
    number=$((number + 1))
    IFS=: read -r type label size <<<"$slot"
    printf '[Partition]\nType=%s\nLabel=%s\nSizeMinBytes=%s\nSizeMaxBytes=%s\n' "$type" "$label" "$size" "$size" \
        >"$root/slots/$number.conf"
done
chroot "$tools" systemd-repart --definitions=/tmp/host/slots --empty=force --dry-run=no "$disk" >/dev/null 2>&1
for transfer in "$transfers"/*.transfer; do
    sed "s,%M,bareos,g; s,%A,1,; s,^Path=auto,Path=$disk,; s,^Path=/EFI,Path=/tmp/host/boot/EFI,; s,To=boot,To=root," \
        "$transfer" >"$root/definitions/$(basename "$transfer")"
done
cat >"$root/usr/lib/systemd/systemd-sysupdate" <<END
#!/bin/sh
source=\${1#--transfer-source=$root}
shift
exec chroot $tools /usr/lib/systemd/systemd-sysupdate \\
    --definitions=/tmp/host/definitions --transfer-source=/tmp/host\$source "\$@"
END
chmod 755 "$root/usr/lib/systemd/systemd-sysupdate"
"$quorate" image fetch --root "$root"
"$quorate" image install --root "$root"
"#;

#[test]
fn systemd_sysupdate_writes_what_came_into_the_other_slot_and_gives_new_tries_to_what_had_none_left() {
    let (master, _) = directory();
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    let root = master.host.root.path();
    // Built when they are not there; 'make test' does that ahead of time.
    let tools = Command::new(here.join("image/tools")).output().unwrap();
    if !tools.status.success() {
        println!("SKIPPED systemd-sysupdate on a disk: image/tools says {}", String::from_utf8_lossy(&tools.stderr));
        return;
    }
    let tools = String::from_utf8(tools.stdout).unwrap();
    let transfers = here.join("image/mkosi.conf.d/disk/mkosi.extra/usr/lib/sysupdate.d");
    let update = || {
        let mut script = Command::new("unshare");
        script.args(["--mount", "bash", "-c", SLOTS, "slots", tools.trim()]).arg(root);
        let output = script.arg(env!("CARGO_BIN_EXE_quorate")).arg(&transfers).env_remove("JOURNAL_STREAM").output();
        let output = output.unwrap();
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    };
    let said = update();
    assert!(said.contains("image 2: it is in the other slot"), "{said}");
    let kernel = root.join("boot/EFI/Linux/bareos_2+3-0.efi");
    assert_eq!(fs::read(&kernel).unwrap(), content(KERNEL), "the boot loader has three tries of it");
    let (disk, written) = (fs::read(root.join("disk")).unwrap(), content(ROOT));
    let slots = disk.chunks(1 << 20).enumerate().map(|(number, _)| &disk[number << 20..]);
    assert_eq!(slots.filter(|slot| slot.starts_with(&written)).count(), 1, "it is in one slot");
    assert!(!master.staged(KERNEL).exists(), "what is installed is not kept twice");
    // The boot loader gave it up, and a manifest asks for it once more.
    fs::rename(&kernel, root.join("boot/EFI/Linux/bareos_2+0-3.efi")).unwrap();
    let said = update();
    assert!(said.contains("image 2: it is in the other slot") && kernel.exists(), "{said}");
    assert!(!root.join("boot/EFI/Linux/bareos_2+0-3.efi").exists());
}
