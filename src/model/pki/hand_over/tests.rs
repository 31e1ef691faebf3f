use super::*;
use crate::pki::bundle::Fault;
use crate::pki::issue::Authority;
use crate::pki::profile::{self, Profile, Purpose};
use quorate_base::plan::Hold;

struct Desk {
    authority: Authority,
    manifest: crate::manifest::Manifest,
}

impl Desk {
    fn new() -> Self {
        let text = include_bytes!("../../../../spec/examples/three-masters.yaml");
        let manifest = crate::manifest::parse::parse("manifest.yaml", text).unwrap().manifest;
        Self { authority: Authority::create(&profile::authority(now())).unwrap(), manifest }
    }

    fn node(&self) -> Bundle {
        self.authority.issue(&profile::node(&self.manifest, &self.manifest.voters[0], now())).unwrap()
    }

    fn client(&self) -> Bundle {
        self.authority.issue(&profile::etcd_client(now())).unwrap()
    }

    fn whole(&self) -> Bundle {
        self.node().with_client(&self.client())
    }
}

fn now() -> jiff::Timestamp {
    "2026-11-22T20:00:00Z".parse().unwrap()
}

const OWNER: (u32, u32) = (990, 980);

fn desired() -> Desired {
    Desired { user: "kube-apiserver".into(), place: "/run/quorate/apiserver".into(), serving: false }
}

fn observed(files: BTreeMap<&'static str, Lying>) -> Observed {
    Observed { account: Account::Known { uid: OWNER.0, gid: OWNER.1 }, files }
}

/// Returns what the host looks like when the steps of a plan are done.
fn done(plan: &Plan<Action>) -> BTreeMap<&'static str, Lying> {
    let Some(Action::HandOver { owner, files, .. }) = plan.steps.first().map(|step| &step.action) else { panic!() };
    let lying = |file: &RenderedFile| Lying {
        file: ObservedFile::Present { digest: file.digest(), mode: file.mode },
        owner: Some(*owner),
    };
    FILES.into_iter().zip(files).map(|(name, file)| (name, lying(file))).collect()
}

/// Returns what an API server shows to its clients, and the CA of it.
fn served(desk: &Desk) -> (Authority, Bundle) {
    let authority = Authority::create(&profile::serving_authority(now())).unwrap();
    let profile = profile::api_server(&desk.manifest, desk.manifest.servers().next().unwrap(), &[], now());
    let server = authority.issue(&profile).unwrap();
    (authority, server)
}

fn refused(plan: &Plan<Action>) -> &str {
    assert!(plan.steps.is_empty());
    assert_eq!(plan.blocked[0].hold, Hold::Refused);
    &plan.blocked[0].why
}

#[test]
fn what_is_installed_is_handed_over_once_and_again_when_it_is_renewed() {
    let desk = Desk::new();
    let installed = Installed::Present(desk.whole());
    let first = plan(&desired(), &installed, &observed(BTreeMap::new()));
    let Action::HandOver { owner, files, .. } = &first.steps[0].action else { panic!() };
    assert_eq!(*owner, OWNER);
    let seen: Vec<_> = files.iter().map(|file| (file.path.to_str().unwrap(), file.mode)).collect();
    let expected = [
        ("/run/quorate/apiserver/ca.crt", 0o644),
        ("/run/quorate/apiserver/apiserver-etcd-client.crt", 0o644),
        ("/run/quorate/apiserver/apiserver-etcd-client.key", 0o600),
    ];
    assert_eq!(seen, expected);
    let there = done(&first);
    assert!(plan(&desired(), &installed, &observed(there.clone())).is_empty());
    let renewed = Installed::Present(desk.whole());
    assert_eq!(plan(&desired(), &renewed, &observed(there.clone())).steps.len(), 1);
    // The user got another number, and a key that all can read.
    let moved = Observed { account: Account::Known { uid: 1, gid: 1 }, files: there.clone() };
    assert_eq!(plan(&desired(), &installed, &moved).steps.len(), 1);
    let mut open = there;
    if let Some(Lying { file: ObservedFile::Present { mode, .. }, .. }) = open.get_mut(CLIENT_KEY) {
        *mode = 0o644;
    }
    assert_eq!(plan(&desired(), &installed, &observed(open)).steps.len(), 1);
}

#[test]
fn nothing_is_written_where_it_could_not_be_used_or_over_what_cannot_be_looked_at() {
    let desk = Desk::new();
    let whole = Installed::Present(desk.whole());
    let none = || observed(BTreeMap::new());
    assert!(plan(&desired(), &Installed::Absent, &none()).is_empty(), "the plan for the bundle says that");
    let without = plan(&desired(), &Installed::Present(desk.node()), &none());
    assert_eq!(refused(&without), "the bundle in force was issued without it");
    assert!(without.blocked[0].unblock.contains("quorate pki issue"));
    let no_user = Observed { account: Account::Absent, ..none() };
    assert_eq!(refused(&plan(&desired(), &whole, &no_user)), "this host has no user 'kube-apiserver'");
    let unknown = Observed { account: Account::Unknown { why: "EIO".into() }, ..none() };
    assert!(refused(&plan(&desired(), &whole, &unknown)).ends_with("user 'kube-apiserver': EIO"));
    let odd = Lying { file: ObservedFile::Unknown { why: "it is a link".into() }, owner: None };
    let odd = plan(&desired(), &whole, &observed([(CLIENT_KEY, odd)].into()));
    let why = "cannot read '/run/quorate/apiserver/apiserver-etcd-client.key': it is a link";
    assert_eq!(refused(&odd), why);
}

#[test]
fn no_key_is_handed_over_that_opens_more_than_a_client_port_or_nothing() {
    let (desk, other) = (Desk::new(), Desk::new());
    let [key, certificate] = [desk.client().key().to_owned(), desk.client().certificate().to_owned()];
    let torn = Bundle::read(format!("{}{key}{certificate}", *desk.node().to_pem()).as_bytes()).unwrap();
    let server = Profile { purpose: Purpose::Node, ..profile::etcd_client(now()) };
    let table = [
        (torn, "its private key does not belong to its certificate"),
        (desk.node().with_client(&other.client()), "its certificate was not issued by the cluster CA"),
        (desk.node().with_client(&desk.node()), "its certificate must allow client authentication only"),
        (
            desk.node().with_client(&desk.authority.issue(&server).unwrap()),
            "its certificate must allow client authentication only",
        ),
    ];
    for (bundle, why) in table {
        assert_eq!(bundle.client_fault(), Some(Fault::Client(why.into())));
        assert!(refused(&plan(&desired(), &Installed::Present(bundle), &observed(BTreeMap::new()))).ends_with(why));
    }
    assert_eq!(desk.whole().client_fault(), None);
    assert_eq!(desk.node().client_fault(), None);
}

#[test]
fn what_is_shown_to_clients_is_handed_over_where_the_manifest_asks_and_fails_by_itself() {
    let desk = Desk::new();
    let (authority, server) = served(&desk);
    let whole = desk.whole().with_server(&server);
    let read = Bundle::read(whole.to_pem().as_bytes()).unwrap();
    assert!(Bundle::read(read.to_pem().as_bytes()).unwrap() == read && read.server().is_some());
    assert!(read.server_fault().is_none() && read.client_fault().is_none());
    let asked = Desired { serving: true, ..desired() };
    let of = |desired: &Desired, bundle: &Bundle| {
        let plan = plan(desired, &Installed::Present(bundle.clone()), &observed(BTreeMap::new()));
        let names = plan.steps.iter().map(|step| match &step.action {
            Action::HandOver { files, .. } => {
                files.iter().map(|file| (file.path.clone(), file.mode)).collect::<Vec<_>>()
            }
            _ => panic!("no bundle"),
        });
        (names.collect::<Vec<_>>(), plan.blocked.into_iter().map(|blocked| blocked.why).collect::<Vec<_>>())
    };
    let (steps, blocked) = of(&asked, &whole);
    let at = |name: &str, mode| (desired().place.join(name), mode);
    assert_eq!(steps[1], [at(SERVER_CA, 0o644), at(SERVER_CERTIFICATE, 0o644), at(SERVER_KEY, 0o600)]);
    assert_eq!((steps.len(), blocked), (2, Vec::new()));
    assert_eq!(of(&desired(), &whole).0.len(), 1, "it was not asked for");
    // What it shows to etcd depends on none of it.
    let profile = profile::api_server(&desk.manifest, desk.manifest.servers().next().unwrap(), &[], now());
    let both = authority.issue(&Profile { purpose: Purpose::Node, ..profile.clone() }).unwrap();
    let stranger = Bundle::new(server.key().into(), server.certificate().into(), served(&desk).0.certificate().into());
    let torn = Bundle::new(desk.node().key().into(), server.certificate().into(), server.ca().into());
    let table = [
        (desk.whole(), "the bundle in force was issued without it"),
        (desk.whole().with_server(&both), "its certificate must allow server authentication only"),
        (desk.whole().with_server(&stranger), "its certificate was not issued by the CA beside it"),
        (desk.whole().with_server(&torn), "its private key does not belong to its certificate"),
    ];
    for (bundle, expected) in table {
        let (steps, blocked) = of(&asked, &bundle);
        assert_eq!((steps.len(), blocked.len()), (1, 1), "{blocked:?}");
        assert!(blocked[0].ends_with(expected), "{blocked:?}");
    }
}

#[test]
fn the_certificate_of_an_api_server_has_every_name_by_which_clients_come_and_no_right_in_etcd() {
    let desk = Desk::new();
    let service = "10.96.0.1".parse().unwrap();
    let profile = profile::api_server(&desk.manifest, desk.manifest.servers().next().unwrap(), &[service], now());
    let server = Authority::create(&profile::serving_authority(now())).unwrap().issue(&profile).unwrap();
    let bundle = desk.whole().with_server(&server);
    assert_eq!(bundle.server_lacks(&profile), Ok(Vec::new()));
    for name in ["m1", "kubernetes", "kubernetes.default.svc", "kubernetes.default.svc.cluster.local"] {
        assert!(profile.names.iter().any(|found| found == name), "{name}");
    }
    for address in ["10.20.0.100", "10.20.0.11", "10.96.0.1"] {
        assert!(profile.addresses.contains(&address.parse().unwrap()), "{address}");
    }
    let wider = Profile { addresses: vec!["10.20.0.101".parse().unwrap()], ..profile };
    assert_eq!(bundle.server_lacks(&wider), Ok(vec!["10.20.0.101".to_owned()]));
    // Another CA than that of etcd, to which it would be a member otherwise.
    assert_ne!(bundle.server().unwrap().ca, bundle.ca());
}
