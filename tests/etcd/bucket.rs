//! Backups in a bucket of a real S3 server, over TLS: what a directory is held to, and what only a network does.

use crate::backup::{desk, look, person, read, text, text_of};
use crate::genesis::{converge, hosts};
use crate::host::Host;
use crate::world::{NEWEST, World, etcd, private_mounts, with_etcd, with_etcdutl};
use crate::writer::client;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use quorate_base::paths::Paths;
use quorate_master::backup::store::bucket::{Access, Bucket, PART_BYTES};
use quorate_model::manifest;
use quorate_model::manifest::Manifest;
use quorate_testkit::s3::{BUCKET, KEY, Store};
use std::io::{Read, Write};
use std::net::{IpAddr, Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::{fs, thread};

const SERVER: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 7443);

/// An S3 server on a file system of its own; both end with it.
struct Server(Store);

impl Server {
    /// Starts it on so many KiB; or says why there is none.
    fn start(world: &World, size_kib: u32) -> Result<Self, String> {
        let program = etcd("s3")?;
        private_mounts();
        let place = world.place.path().join("s3");
        let buckets = place.join("buckets");
        fs::create_dir_all(&buckets).unwrap();
        let size = format!("size={size_kib}k");
        mount(Some("tmpfs"), &buckets, Some("tmpfs"), MsFlags::empty(), Some(size.as_str())).unwrap();
        Ok(Self(Store::start(&program, SERVER, &place)))
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.0.end();
        let _gone = umount2(&self.0.buckets, MntFlags::MNT_DETACH);
    }
}

fn place_of(manifest: &Manifest) -> manifest::Bucket {
    match &manifest.backup.to {
        manifest::Store::Bucket(bucket) => bucket.clone(),
        other => panic!("{other}"),
    }
}

/// Returns the bucket that `target` names, opened with a file of that text as key.
fn open(world: &World, target: &str, key: &str) -> Bucket {
    let public = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAICQY6+QR0V4uwEJVxVIqp6J8H+XI9tu8O9vhT503XH+v";
    let place = place_of(&read(&text_of(target, public)));
    let file = world.place.path().join("key");
    fs::write(&file, key).unwrap();
    let access = Access::of_file(&Paths::below(Path::new("/")), &place, &file).unwrap();
    let access = Access { upload_note: world.place.path().join("upload"), ..access };
    Bucket::open(&place, "quorate-1", access).unwrap()
}

/// Passes connections on to the server, and cuts off the first `cuts` that carry more than a megabyte.
fn cutting(port: u16, cuts: usize) -> Arc<AtomicUsize> {
    let listener = TcpListener::bind(("127.0.0.1", port)).unwrap();
    let left = Arc::new(AtomicUsize::new(cuts));
    let counted = Arc::clone(&left);
    thread::spawn(move || {
        for client in listener.incoming().map_while(Result::ok) {
            let Ok(server) = TcpStream::connect(SERVER) else { return };
            let (mut from, mut to) = (client.try_clone().unwrap(), server.try_clone().unwrap());
            let left = Arc::clone(&counted);
            thread::spawn(move || {
                let (mut part, mut passed) = (vec![0; 64 << 10], 0);
                while let Ok(read @ 1..) = from.read(&mut part) {
                    passed += read;
                    let cut = passed > 1 << 20
                        && left.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1)).is_ok();
                    if cut || to.write_all(&part[..read]).is_err() {
                        break;
                    }
                }
                let _closed = (from.shutdown(Shutdown::Both), to.shutdown(Shutdown::Both));
            });
            let (mut from, mut to) = (server, client);
            thread::spawn(move || {
                let _ended = std::io::copy(&mut from, &mut to);
                let _closed = to.shutdown(Shutdown::Write);
            });
        }
    });
    left
}

#[test]
fn a_bucket_takes_large_files_through_cuts_and_says_who_is_wrong() {
    with_etcd(NEWEST, |world| async move {
        let server = match Server::start(&world, 256 << 10) {
            Ok(server) => server,
            Err(why) => return println!("SKIPPED: {why}"),
        };
        let target = server.0.target();
        let through = |port| server.0.target_at((Ipv4Addr::LOCALHOST, port).into(), &server.0.ca_pem);
        let large = world.place.path().join("large");
        let content: Vec<u8> = (0..2 * PART_BYTES + 12345).map(|at| u8::try_from(at / 3 % 251).unwrap()).collect();
        fs::write(&large, &content).unwrap();

        // Two connections are cut in the middle of a part, and the upload goes on with that part.
        let left = cutting(7001, 2);
        let bucket = open(&world, &through(7001), KEY);
        bucket.put("20261122T200000Z-m2.age", &large).await.unwrap();
        assert_eq!(left.load(Ordering::Relaxed), 0, "no connection was cut");
        assert_eq!(bucket.names().await.unwrap(), ["20261122T200000Z-m2.age"]);
        let back = world.place.path().join("back");
        bucket.get("20261122T200000Z-m2.age", content.len() as u64, &back).await.unwrap();
        assert!(fs::read(&back).unwrap() == content, "what comes back is another file");

        // One that is always cut off leaves nothing.
        cutting(7002, usize::MAX);
        let cut = open(&world, &through(7002), KEY);
        let error = cut.put("20261122T210000Z-m2.age", &large).await.unwrap_err();
        assert!(error.to_string().ends_with("broke off") || error.to_string().ends_with("reached"), "{error}");
        assert_eq!(bucket.names().await.unwrap(), ["20261122T200000Z-m2.age"]);
        assert!(!world.place.path().join("upload").exists(), "the upload was not aborted");

        // A wrong secret and an unknown key.
        let wrong = KEY.replace("hunter2", "hunter3");
        let unknown = KEY.replace("= backup", "= other");
        for (key, said) in [(&wrong, "SignatureDoesNotMatch"), (&unknown, "XAdminUserNotFound")] {
            let error = open(&world, &target, key).names().await.unwrap_err();
            assert!(error.to_string().contains(said) && error.remedy().contains("s3.credentials"), "{error}");
        }

        // A server that another CA vouches for.
        let other = World::new(world.etcd.clone());
        other.issue(&other.place.path().join("pki"), "s3", "127.0.0.1".parse().unwrap());
        let ca = fs::read_to_string(other.place.path().join("pki/ca.crt")).unwrap();
        let error = open(&world, &server.0.target_at(SERVER, &ca), KEY).names().await.unwrap_err();
        assert!(error.to_string().ends_with("has an untrusted TLS certificate"), "{error}");
    });
}

fn with_key(host: &Host, key: &str) {
    fs::create_dir_all(host.paths.var_drop()).unwrap();
    fs::write(host.paths.var_drop().join("s3.credentials"), key).unwrap();
}

#[test]
fn a_bucket_is_held_to_what_a_directory_is() {
    with_etcdutl(NEWEST, |world| async move {
        let mut server = match Server::start(&world, 3 << 10) {
            Ok(server) => server,
            Err(why) => return println!("SKIPPED: {why}"),
        };
        let mut hosts = hosts(&world, &[1, 2, 3]);
        converge(&mut hosts).await;
        for host in &hosts {
            let _kept = std::os::unix::fs::symlink(&world.etcd, host.paths.etcd());
        }
        let (public, key) = person(&world, "ops");
        let written = text_of(&server.0.target(), &public);
        let manifest = read(&written);

        let trouble = look(&hosts[0], &manifest, true).await.state.trouble.unwrap();
        assert!(trouble.what.contains("there is none on this host"), "{trouble:?}");
        hosts.iter().for_each(|host| with_key(host, KEY));

        // What others keep there stays: another cluster's backups, and what is no backup.
        let others = ["site-a/quorate-4f0c6a52-5d0e-4b8e-9a3f-6f2f7a1d9c10/20200101T000000Z-m1.age", "notes.txt"];
        for name in others {
            let path = server.0.buckets.join(BUCKET).join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "theirs").unwrap();
        }

        // One follower takes it, and the others see it.
        let mut took = Vec::new();
        for host in &hosts {
            let looked = look(host, &manifest, false).await;
            assert_eq!(looked.state.trouble, None);
            took.extend(looked.taken);
        }
        let [record] = &took[..] else { panic!("{took:?}") };
        assert!(record.proven.is_some());
        let again = look(&hosts[0], &manifest, false).await;
        assert_eq!(again.state.newest.unwrap().object, record.object_name());

        // A second one in the same hour takes the place of the first one, and of nothing else.
        // Records have whole seconds, and retention keeps both backups of a tie.
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        let second = look(&hosts[0], &manifest, true).await;
        assert_eq!(second.removed, [record.stem()]);
        let record = second.taken.unwrap();
        let folder = format!("site-a/quorate-{}", manifest.cluster_id);
        let mut expected: Vec<String> = others.map(str::to_owned).to_vec();
        expected.extend([format!("{folder}/{}", record.object_name()), format!("{folder}/{}.json", record.stem())]);
        expected.sort();
        assert_eq!(server.0.files(), expected);

        // The workstation finds the store by the manifest.
        let place = world.place.path().join("desk");
        fs::create_dir(&place).unwrap();
        let (file, keys) = (place.join("manifest.yaml"), place.join("credentials"));
        fs::write(&file, &written).unwrap();
        fs::write(&keys, KEY).unwrap();
        let store = [text(&file), "--credentials", text(&keys)];
        assert!(desk(&[&["list"][..], &store].concat(), 0).contains("proven: revision"));
        desk(&[&["fetch"][..], &store, &["--into", text(&place)]].concat(), 0);
        let fetched = place.join(record.object_name());
        assert!(desk(&["verify", text(&fetched), "--identity", text(&key)], 0).contains(&record.snapshot.to_string()));

        // More than it holds: a finding, and the last proven one is still there.
        let mut etcd = client(&world, 1).await;
        for number in 0..80 {
            etcd.put(format!("bulk/{number}"), vec![7; 64 << 10], None).await.unwrap();
        }
        let trouble = look(&hosts[0], &manifest, true).await.state.trouble.unwrap();
        assert!(trouble.what.ends_with("is full") && trouble.remedy.contains("more room"), "{trouble:?}");
        assert_eq!(server.0.files(), expected);

        // It is away: what was known stays known.
        server.0.end();
        let looked = look(&hosts[0], &manifest, false).await;
        assert_eq!(looked.state.newest.unwrap().object, record.object_name());
        assert!(looked.state.trouble.unwrap().what.contains("cannot be reached"));
    });
}
