//! The GitHub Action: its one step, with a program that is there, and the inputs that it names.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

fn here(place: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(place)
}

/// Runs the step as a runner does, without a network.
fn step(place: &Path, inputs: &[(&str, &str)]) -> Output {
    let mut step = Command::new(here("dist/action"));
    step.current_dir(place).env_clear().env("PATH", std::env::var_os("PATH").unwrap());
    step.env("PROGRAM", env!("CARGO_BIN_EXE_quorate")).envs(inputs.iter().copied()).output().unwrap()
}

#[test]
fn the_action_fails_a_job_and_names_file_and_line() {
    let place = tempfile::tempdir().unwrap();
    let good = fs::read(here("spec/examples/three-masters.yaml")).unwrap();
    fs::write(place.path().join("good.yaml"), good).unwrap();
    let bad = fs::read(here("tests/cli/manifest/bad_input/manifest/unknown-key.yaml")).unwrap();
    fs::write(place.path().join("bad.yaml"), bad).unwrap();
    assert!(step(place.path(), &[("FILES", "good.yaml")]).status.success());
    let output = step(place.path(), &[("FILES", "good.yaml\nbad.yaml"), ("SARIF", "found.sarif")]);
    let told = String::from_utf8(output.stdout).unwrap();
    assert_eq!(output.status.code(), Some(6), "{told}");
    assert!(told.lines().any(|line| line.starts_with("::error file=bad.yaml,line=")), "{told}");
    assert!(!told.contains("::error file=good.yaml"), "{told}");
    let log: serde_json::Value = serde_json::from_slice(&fs::read(place.path().join("found.sarif")).unwrap()).unwrap();
    assert!(log["runs"][0]["results"].as_array().is_some_and(|results| !results.is_empty()));
    let refused = step(place.path(), &[("FILES", "good.yaml"), ("AGAINST", "bad.yaml")]);
    assert!(!refused.status.success());
}

#[test]
fn every_input_of_the_action_reaches_its_step() {
    let action = fs::read_to_string(here("action.yml")).unwrap();
    let step = fs::read_to_string(here("dist/action")).unwrap();
    let inputs = action.lines().skip_while(|line| *line != "inputs:").skip(1).take_while(|line| line.starts_with(' '));
    let names = inputs.filter(|line| !line.starts_with("   ")).map(|line| line.trim().trim_end_matches(':'));
    let names: Vec<&str> = names.collect();
    assert_eq!(names, ["files", "against", "program", "sarif"]);
    for name in names {
        let variable = name.to_uppercase();
        assert!(action.contains(&format!("{variable}: ${{{{ inputs.{name} }}}}")), "{name}");
        assert!(step.contains(&format!("${{{variable}")), "{name}");
    }
}
