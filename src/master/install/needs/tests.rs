use super::*;
use crate::install::elf::tests::header;

fn machine_number(number: u16) -> Machine {
    Machine::of(&header(2, 1, 3, number)).unwrap()
}

fn x86() -> Machine {
    machine_number(62)
}

fn arm() -> Machine {
    machine_number(183)
}

/// Returns a tree that has everything.
fn stock() -> ImageInventory {
    let program = |path: &str, unit: &str| (path.into(), unit.to_owned(), Program::Built(x86()));
    ImageInventory {
        kind: TreeKind::System,
        architecture: None,
        manager: Program::Built(x86()),
        programs: vec![program("bin/sh", "quorate-fallback.service"), program(ETCD, "quorate-etcd.service")],
        no_loader: None,
        systemd: Some(257),
        etcd: Some("3.5.35".into()),
    }
}

#[test]
fn a_tree_that_has_everything_lacks_nothing() {
    assert_eq!(judge(&stock(), x86()), Needs::default());
    let wrapped = ImageInventory { etcd: Some("3.6.15".into()), ..with_etcd(Program::Script) };
    assert_eq!(judge(&wrapped, x86()), Needs::default());
}

fn with_etcd(program: Program) -> ImageInventory {
    let mut stock = stock();
    stock.programs[1].2 = program;
    stock
}

#[test]
fn a_program_that_a_unit_cannot_start_is_a_lack_with_its_reason() {
    for (program, state, why) in [
        (Program::Absent, EntryState::Missing, "put it into the image: quorate-etcd.service starts it"),
        (Program::Odd, EntryState::Unusable, "it is no file; quorate-etcd.service starts it"),
        (Program::Empty, EntryState::Unusable, "it is empty; quorate-etcd.service starts it"),
        (Program::NotExecutable, EntryState::Unusable, "its mode lets no user run it; quorate-etcd.service starts it"),
        (Program::NoProgram, EntryState::Unusable, "it is no program; quorate-etcd.service starts it"),
        (
            Program::Built(arm()),
            EntryState::Unusable,
            "it is built for arm64, not for x86-64; quorate-etcd.service starts it",
        ),
    ] {
        let needs = judge(&with_etcd(program), x86());
        assert_eq!(needs.lacks, [Lack { path: ETCD.into(), state, why: why.into() }], "{program:?}");
        assert!(needs.notes.is_empty(), "{needs:?}");
    }
}

#[test]
fn an_etcd_whose_members_are_not_changed_is_a_lack_and_one_with_a_lesser_fault_a_note() {
    let of = |etcd: Option<&str>| judge(&ImageInventory { etcd: etcd.map(str::to_owned), ..stock() }, x86());
    let refused = of(Some("3.5.2"));
    assert_eq!(refused.lacks.len(), 1);
    assert!(refused.lacks[0].why.starts_with("a master of this image runs etcd 3.5.2: "), "{refused:?}");
    let named = of(Some("3.5.30"));
    assert!(named.lacks.is_empty() && named.notes[0].contains("go to 3.5.35 or newer"), "{named:?}");
    let unknown = of(None);
    assert!(unknown.lacks.is_empty() && unknown.notes[0].contains("is unknown"), "{unknown:?}");
}

#[test]
fn an_image_with_another_c_library_is_named() {
    let loader = PathBuf::from("lib64/ld-linux-x86-64.so.2");
    let musl = ImageInventory { no_loader: Some(loader.clone()), ..stock() };
    let lacks = judge(&musl, x86()).lacks;
    assert_eq!(lacks.iter().map(|lack| &lack.path).collect::<Vec<_>>(), [&loader]);
    assert!(judge(&ImageInventory { kind: TreeKind::Extension, ..musl }, x86()).lacks.is_empty(), "that is below it");
}

#[test]
fn a_systemd_that_does_not_know_a_unit_is_a_lack() {
    let of = |systemd| judge(&ImageInventory { systemd, ..stock() }, x86());
    assert!(of(Some(248)).lacks[0].why.contains("need 249"));
    assert!(of(Some(255)).lacks.is_empty() && of(Some(255)).notes.len() == 1);
    assert_eq!(of(None), Needs::default(), "what cannot be read fails no build");
}

#[test]
fn an_extension_names_what_the_image_below_has_to_have() {
    let mut extension = ImageInventory { kind: TreeKind::Extension, systemd: None, etcd: None, ..stock() };
    extension.programs.iter_mut().for_each(|(_, _, program)| *program = Program::Absent);
    let needs = judge(&extension, x86());
    assert!(needs.lacks.is_empty());
    assert!(needs.notes.iter().any(|note| note.starts_with("/usr/bin/etcd has to be in the image")), "{needs:?}");
    // What it brings itself is judged.
    extension.programs[1].2 = Program::Empty;
    assert_eq!(judge(&extension, x86()).lacks.len(), 1);
}

#[test]
fn a_tree_tells_its_machine_by_its_init_before_anything_else() {
    let told = |stock: &ImageInventory| machine(stock).map(|(path, machine)| (path.display().to_string(), machine));
    let tells = |path: &str, machine: &str| Some((path.to_owned(), machine.to_owned()));
    let mut stock = ImageInventory { manager: Program::Built(arm()), ..stock() };
    assert_eq!(told(&stock), tells(MANAGER, "arm64"));
    stock.manager = Program::Absent;
    assert_eq!(told(&stock), tells("bin/sh", "x86-64"));
    stock.programs.iter_mut().for_each(|(_, _, program)| *program = Program::Script);
    assert_eq!(told(&stock), None, "what is unknown refuses no tree");
    let says = |name: &str| Some((PathBuf::from("release"), name.to_owned()));
    stock.architecture = says("riscv64");
    assert_eq!(told(&stock), tells("release", "riscv64"));
    stock.architecture = says("_any");
    assert_eq!(told(&stock), None);
}

#[test]
fn the_version_of_etcd_is_read_from_its_modules_or_from_dpkg() {
    let modules =
        b"\x00go1.24\x00mod\tgo.etcd.io/etcd/server/v3\t(devel)\t\ndep\tgo.etcd.io/etcd/api/v3\tv3.6.11\t\n=>\t../api";
    assert_eq!(etcd_version(modules, None).as_deref(), Some("3.6.11"));
    assert_eq!(etcd_version(b"mod\tgo.etcd.io/etcd/server/v3\tv3.5.35-rc.1\th1:x", None).as_deref(), Some("3.5.35"));
    let dpkg = "Package: etcd-client\nStatus: install ok installed\nVersion: 3.4.0-1\n\n\
                Package: etcd-server\nStatus: install ok installed\nSource: etcd\nVersion: 1:3.5.30-2\n\nPackage: z\n";
    assert_eq!(etcd_version(b"", Some(dpkg)).as_deref(), Some("3.5.30"));
    assert_eq!(etcd_version(b"", Some(&dpkg.replace("install ok installed", "deinstall ok config-files"))), None);
    assert_eq!(etcd_version(b"dep\tgo.etcd.io/etcd/api/v3\tv3\t", None), None);
}

#[test]
fn the_version_of_systemd_is_in_the_name_of_its_library() {
    let of = |names: &[&'static str]| systemd_version(names.iter().copied());
    assert_eq!(of(&["systemd", "libsystemd-shared-257.so"]), Some(257));
    assert_eq!(of(&["libsystemd-shared-257.9-1.fc42.so", "libsystemd-core-257.9-1.fc42.so"]), Some(257));
    assert_eq!(of(&["libsystemd.so.0"]), None);
}
