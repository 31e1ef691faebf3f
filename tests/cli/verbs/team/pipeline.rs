//! The commands of docs/pipeline.md, each in a fresh clone.

use super::world::{APPLY, World};
use serde_json::Value;

const COMMIT: &str = "git add -A; git -c user.name=ops -c user.email=ops@example.net commit -qm change";
const CHECK: usize = 0;
const DEPLOY: usize = 1;
const DRIFT: usize = 2;

impl World {
    fn job(&self, block: usize, commit: &str) -> (u8, String) {
        let script = include_str!("../../../../docs/pipeline.md").split("```").skip(1).step_by(2).nth(block).unwrap();
        self.site.write("job.sh", script);
        let secrets =
            if block == DEPLOY { r#"SIGNING_KEY="$(cat ../key)" CA_KEY="$(cat ../a/pki/ca.key)""# } else { "" };
        self.run(
            ".",
            &format!("rm -rf job; git clone -q a job; cd job; git checkout -q {commit}; {secrets} bash -e ../job.sh"),
        )
    }

    fn commit(&self, edit: &str) {
        self.must("a", &format!("sed -i '{edit}' manifest.yaml; {COMMIT}"));
    }
}

#[test]
fn a_pipeline_that_commits_nothing_applies_change_after_change_and_undoes_none() {
    let world = World::new();
    world.must("a", &format!("quorate pki issue; quorate seed --cloud-init; git init -q; {COMMIT}"));
    assert_eq!(world.run("a", "git grep -e 'PRIVATE KEY' -e cloud-config").0, 1);
    world.masters.add_blank("m4");
    let key = world.masters.installed("m1").unwrap().node.key;
    for edit in [r"s/m3/m4/g; s/0\.13/0.14/", "s/10.20.0.100/10.20.0.101/", "s/renew: true/renew: false/"] {
        world.commit(edit);
        assert_eq!([CHECK, DRIFT, DEPLOY, DRIFT].map(|job| world.job(job, "HEAD").0), [0, 4, 0, 0], "{edit}");
    }
    assert_eq!((world.in_force().settings.revoked.len(), world.masters.installed("m1").unwrap().node.key), (2, key));
    assert_eq!(world.job(DEPLOY, "HEAD~").0, 3, "an old job is run again");

    // This is the state of an earlier commit, and still a colleague's change.
    world.must("b", &format!("quorate fetch; sed -i 's/renew: false/renew: true/' manifest.yaml; {APPLY}"));
    world.commit("s/name: prod/name: other/");
    assert_eq!([DEPLOY, CHECK].map(|job| world.job(job, "HEAD").0), [3, 3]);
    let plan: Value = serde_json::from_str(&world.must("job", "cat plan.json")).unwrap();
    assert_eq!(plan["verdict"], "refused");
    world.must("a", "quorate fetch");
    world.commit("s/name: prod/name: other/");
    assert_eq!(world.job(DEPLOY, "HEAD").0, 0);
    world.must("a", "quorate fetch fix.yaml --from 10.20.0.11; sed -i 's/name: other/name: fixed/' fix.yaml");
    world.must("a", &format!("{COMMIT}; {APPLY} fix.yaml"));
    assert_eq!(world.job(DEPLOY, "HEAD").0, 3, "the commit is included, but its change is in another file");
}

#[test]
fn a_generated_json_manifest_stays_json_and_follows_its_base() {
    let mut world = World::blank();
    let generate = |world: &World, file: &str, name: &str| {
        let master = |n| format!(r#"{{"name":"m{n}","address":"10.20.0.1{n}","identity":{{"hostname":"m{n}"}}}}"#);
        let text = format!(
            r#"{{"apiVersion":"quorate/v1","kind":"ClusterManifest","metadata":{{"name":"{name}","generation":1,
            "clusterId":"1641f219-d35f-478b-aa03-90cc4af21d06","issuedAt":"{}"}},"spec":{{"environment":"production","api":{{}},
            "vip":{{"addresses":["10.20.0.100"],"interface":"eth0"}},"masters":[{}],"etcd":{{"phase":"genesis"}}}}}}"#,
            jiff::Timestamp::now(),
            [1, 2, 3].map(master).join(",")
        );
        world.site.write(&format!("a/{file}"), text);
    };
    generate(&world, "manifest.yaml", "one");
    let files = world.files("a");
    world.must(".", "ssh-keygen -q -t ed25519 -N '' -f stranger");
    for flags in ["--key ../stranger.pub --dry-run", "--key ../stranger"] {
        assert_eq!((world.run("a", &format!("quorate apply {flags}")).0, world.files("a")), (5, files.clone()));
    }
    world.must("a", &format!("{APPLY}; quorate pki issue --anew m1; {APPLY}"));
    for (base, name, code) in [("one", "two", 0), ("one", "three", 3), ("two", "three", 0)] {
        generate(&world, "base.json", base);
        generate(&world, "manifest.yaml", name);
        world.must("a", r#"sed -i 's/"generation":1/"generation":50/' manifest.yaml"#);
        assert_eq!(world.run("a", &format!("{APPLY} --base base.json")).0, code);
    }
    (0..3).for_each(|_| world.replace_ca("a"));
    serde_json::from_str::<Value>(&world.must("a", "cat manifest.yaml")).unwrap();
}

#[test]
fn a_job_that_dies_with_its_claims_is_continued_by_the_next() {
    let world = World::new();
    world.must("a", &format!("git init -q; {COMMIT}"));
    world.commit("s/renew: true/renew: false/");
    let killed = format!("KILL_AT=17 sh -c 'echo $$ >$SITE/pid; exec {APPLY}'");
    world.must(".", &format!("git clone -q a dead; cd dead; {killed} || grep ' 3 ' ../m1/run/quorate-delivery"));
    assert_eq!((world.job(DEPLOY, "HEAD").0, world.in_force().generation.0), (0, 3));
}
