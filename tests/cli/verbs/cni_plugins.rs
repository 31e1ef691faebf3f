//! The script with which the image updates the CNI plugins at boot.

use std::fs;
use std::process::Command;

const SCRIPT: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/image/mkosi.profiles/kubernetes/mkosi.extra/usr/lib/bareos/cni-plugins");

#[test]
fn plugins_follow_the_image_unless_an_installer_has_replaced_them() {
    let place = tempfile::tempdir().unwrap();
    let (image, bin) = (place.path().join("image"), place.path().join("bin"));
    let names = ["bridge", "loopback", "portmap"];
    let boot = |version: &str| {
        fs::create_dir_all(&image).unwrap();
        names.iter().for_each(|name| fs::write(image.join(name), version).unwrap());
        assert!(Command::new(SCRIPT).args([&image, &bin]).status().unwrap().success());
        names.map(|name| fs::read_to_string(bin.join(name)).unwrap())
    };
    fs::create_dir(&bin).unwrap();
    fs::write(bin.join("bridge"), "copied by 0.4.0").unwrap();
    assert_eq!(boot("1"), ["1"; 3]);
    fs::write(bin.join("loopback"), "").unwrap();
    fs::write(bin.join("portmap"), "Calico's").unwrap();
    assert_eq!(boot("2"), ["2", "2", "Calico's"]);
    assert_eq!(boot("1"), ["1", "1", "Calico's"]);
}
