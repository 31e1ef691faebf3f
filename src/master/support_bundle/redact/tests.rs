//! Shapes that have to go, and what has to stay.

use super::{TAKEN, redacted};
use proptest::strategy::Strategy;

/// A hidden word that no rule would take by its own form.
const C: &str = "hunter2zz";

/// Texts in which every part of the second column is secret.
const SECRETS: &[(&str, &[&str])] = &[
    // A name and a sign, in every notation.
    ("password: hunter2zz", &[C]),
    ("PASSWORD: hunter2zz", &[C]),
    ("Passphrase = hunter2zz", &[C]),
    ("password: correct horse, battery {staple}\n", &["correct", "horse", "battery", "staple"]),
    ("{password: correct horse, user: ops}", &["correct", "horse"]),
    ("\"clientSecret\": \"hunter2zz\"", &[C]),
    ("{\"token\":\"hunter2zz\",\"phase\":\"genesis\"}", &[C]),
    ("{\"token\":12345678}", &["1234"]),
    ("{\"tokens\": [\"hunter2zz\", \"x]hunter2zz\"]}", &[C]),
    ("{\"credentials\": {\"user\": \"ops\", \"pass\": \"hunter2zz\"}}", &[C]),
    ("{\"a\":\"{\\\"password\\\": \\\"hunter2zz\\\"}\"}", &[C]),
    ("{\"yaml\":\"a: b\\npassword: hunter2zz\\npsk: hunter2zz\\n\"}", &[C]),
    ("{\"name\": \"DB_PASSWORD\", \"value\": \"hunter2zz\"}", &[C]),
    ("- name: DB_PASSWORD\n  value: hunter2zz\n", &[C]),
    ("<password>hunter2zz</password>", &[C]),
    ("<key>password</key>\n<string>hunter2zz</string>", &[C]),
    ("ETCD_INITIAL_CLUSTER_TOKEN=hunter2zz", &[C]),
    ("bindpw hunter2zz", &[C]),
    ("rootpw hunter2zz", &[C]),
    ("contrasena: hunter2zz", &[C]),
    ("mot_de_passe=hunter2zz", &[C]),
    ("export DB_PASS='correct horse'", &["correct", "horse"]),
    ("Environment=\"PGPASSWORD=correct horse\" \"HOME=/root\"", &["correct", "horse"]),
    ("MYSQL_PWD=hunter2zz mysqldump", &[C]),
    ("secretKeyRef: 'hunter2zz'", &[C]),
    ("password: \"a \\\" hunter2zz\"", &[C]),
    ("password: 'it''s hunter2zz'", &[C]),
    ("PASSWORD='a'\\''hunter2zz'", &[C]),
    ("password=ab,hunter2zz;hunter2zz", &[C]),
    ("config['password'] = 'hunter2zz'", &[C]),
    ("env[\"TOKEN\"]=\"hunter2zz\"", &[C]),
    ("set_password(\"hunter2zz\")", &[C]),
    ("password := hunter2zz", &[C]),
    ("'password' => 'hunter2zz'", &[C]),
    ("q=1&password%3Dhunter2zz", &[C]),
    ("GET /?a=1&access_token=hunter2zz&b=2", &[C]),
    ("password: !!str hunter2zz", &[C]),
    ("password=hunter2zz password=hunter2zz", &[C]),
    ("systemd.set_credential=quorate.node:hunter2zz quiet", &[C]),
    ("pkcs11:token-label;pin-value=hunter2zz", &[C]),
    ("user pin: 123456", &["1234"]),
    ("<string name=\"token\">hunter2zz</string>", &[C]),
    ("<password type=\"plain\">hunter2zz</password>", &[C]),
    ("| password | hunter2zz |", &[C]),
    ("seed: legal winner thank year wave sausage worth useful legal winner thank yellow\n", &["legal", "yellow"]),
    // A name without a sign.
    ("kubeadm join 10.0.0.1:6443 --token hunter2zz", &[C]),
    ("etcdctl --password hunter --user root", &["hunter"]),
    ("etcdctl --password=hunter2zz", &[C]),
    ("{\"args\":[\"--token\",\"hunter2zz\",\"--quiet\"]}", &[C]),
    ("command: [etcdctl, --password, hunter2zz]", &[C]),
    ("- --token\n- hunter2zz\n", &[C]),
    ("kubeadm token create hunter2zz", &[C]),
    ("openssl pkcs12 -passin pass:hunter2zz", &[C]),
    ("the password hunter2zz was refused", &[C]),
    ("password swordfish", &["swordfish"]),
    ("token \"hunter2zz\" was refused", &[C]),
    ("the password of the user is hunter2zz", &[C]),
    ("password for root: hunter2zz", &[C]),
    ("    auth_pass 1111", &["1111"]),
    ("machine example login ops password hunter2zz", &[C]),
    ("nmcli dev wifi connect home password hunter2zz", &[C]),
    ("wpa_passphrase home hunter2zz", &[C]),
    ("Authorization: Basic hunter2zz", &[C]),
    ("Authorization: Digest username=\"ops\", response=\"hunter2zz\"", &["hunter2zz"]),
    ("curl -H 'Authorization: Bearer hunter2zz' https://10.0.0.1", &[C]),
    ("header was Bearer hunter2zz, status 403", &[C]),
    ("Set-Cookie: session=hunter2zz; Path=/; id=hunter2zz", &[C]),
    ("X-Vault-Token: hunter2zz", &[C]),
    ("curl -u ops:hunter2zz https://10.0.0.1", &[C]),
    ("etcdctl --user=root:hunter2zz get /", &[C]),
    ("ETCDCTL_USER=root:hunter2zz", &[C]),
    ("create user ops identified by 'hunter2zz'", &[C]),
    ("snmp-server community hunter2zz RO", &[C]),
    ("sshpass -p hunter2zz ssh m1", &[C]),
    ("mysql -uroot -phunter2zz", &[C]),
    ("ipmitool -H 10.0.0.1 -U admin -P hunter2zz power on", &[C]),
    // Without a sign that only names have.
    ("Password[swordfish] of root", &["swordfish"]),
    ("login(user[ops], password[correct horse])", &["correct", "horse"]),
    ("tokens[0]=hunter2zz", &[C]),
    ("tokens[12] = hunter2zz", &[C]),
    ("password~hunter2zz", &[C]),
    ("password ~ hunter2zz", &[C]),
    ("ops;password;hunter2zz;admin", &[C]),
    ("ops,token,hunter2zz,admin", &[C]),
    ("secret,3f2a9c0de15b7788a1b2c3d4e5f60718", &["3f2a9c0d"]),
    ("header Basic b3BzOmh1bnRlcjJ6 was refused", &["b3Bz"]),
    ("basic YTpo", &["YTpo"]),
    // Wireless and routing daemons.
    ("\tpsk=\"correct horse\"", &["correct", "horse"]),
    ("\t#psk=\"hunter2zz\"", &[C]),
    ("\tpsk=3f2a9c0de15b7788a1b2c3d4e5f60718293a4b5c6d7e8f901a2b3c4d5e6f7081", &["3f2a9c0d"]),
    ("key_mgmt=WPA-PSK psk=hunter2zz", &[C]),
    ("sae_password=hunter2zz|id=x", &[C]),
    ("wep_key0=hunter2zz", &[C]),
    ("wifis:\n  wlan0:\n    access-points:\n      \"home\":\n        password: \"hunter2zz\"\n", &[C]),
    ("auth: {key-management: psk, password: hunter2zz}", &[C]),
    ("PrivateKey = yAnz5TF+lXXJte14tji3zlMNq+hd2rYUIgJBgB3fBmk=", &["yAnz5TF"]),
    ("PresharedKey = hunter2zz", &[C]),
    // Over several lines.
    ("password: |\n  correct\n\n  hunter2zz\nafter: 1\n", &["correct", C]),
    ("  password: >-\n    hunter2zz\n  after: 1\n", &[C]),
    ("password:\n  hunter2zz\nafter: 1\n", &[C]),
    ("tokens:\n- hunter2zz\n- hunter2zz\nafter: 1\n", &[C]),
    ("password: correct\n  horse hunter2zz\nafter: 1\n", &["horse", C]),
    ("password: \"correct\n  hunter2zz\"\nafter: 1\n", &[C]),
    ("PASSWORD=correct\\\nhunter2zz\nAFTER=1\n", &[C]),
    ("\"token\":\n    \"hunter2zz\",\n", &[C]),
    ("--password\",\npassword: hunter2zz\n", &[C]),
    ("\"tokens\": [\n    \"hunter2zz\",\n    \"hunter2zz\"\n],\n", &[C]),
    ("secret:\n  YWJjZGVmZ2hpamts\n  bW5vcHFy\n", &["YWJj", "bW5v"]),
    // Keys.
    ("-----BEGIN PRIVATE KEY-----\nhunter2zz\n-----END PRIVATE KEY-----\n", &[C]),
    ("-----BEGIN OPENSSH PRIVATE KEY-----\nhunter2zz", &[C]),
    ("hunter2zz\nhunter2zz\n-----END RSA PRIVATE KEY-----\n", &[C]),
    ("{\"pem\":\"-----BEGIN EC PRIVATE KEY-----\\nhunter2zz\\n-----END EC PRIVATE KEY-----\\n\"}", &[C]),
    ("---- BEGIN SSH2 ENCRYPTED PRIVATE KEY ----\nhunter2zz\n---- END SSH2 ENCRYPTED PRIVATE KEY ----", &[C]),
    ("-----BEGIN PGP PRIVATE KEY BLOCK-----\n\nhunter2zz\n-----END PGP PRIVATE KEY BLOCK-----", &[C]),
    ("-----BEGIN OpenVPN Static key V1-----\nhunter2zz\n-----END OpenVPN Static key V1-----", &[C]),
    ("Private-Lines: 1\nhunter2zz\nPrivate-MAC: 00\n", &[C]),
    ("AGE-SECRET-KEY-1QQPQXQZQ8Q7Q6Q5Q4Q3Q2Q1QQPQXQZQ8Q7Q6Q5Q4Q3Q2Q1QQPQX", &["QQPQXQ"]),
    ("client-key-data: LS0tLS1CRUdJTiBQUklWQVRFIEtFWS0tLS0t", &["LS0tLS1C"]),
    ("MC4CAQAwBQYDK2VwBCIEIJ7f0xk5K2b9yQmS1l8sVwXh3nq0aTzJr5uEoPcDgLhi", &["MC4CAQ"]),
    ("encryption key 3f2a9c0de15b7788a1b2c3d4e5f60718", &["3f2a9c0d"]),
    ("key: 3F2A9C0DE15B7788A1B2C3D4E5F60718", &["3F2A9C0D"]),
    ("loaded AES key is 0x3f2a9c0de15b7788a1b2c3d4e5f60718293a4b5c6d7e8f901a2b3c4d5e6f7081", &["3f2a9c0d"]),
    ("--certificate-key 3f2a9c0de15b7788a1b2c3d4e5f60718293a4b5c6d7e8f901a2b3c4d5e6f7081", &["3f2a9c0d"]),
    ("priv:\n    00:3f:2a:9c:0d:e1:5b:77:88:a1:b2:c3:d4:e5:\n    f6:07\npub:\n    04:aa\n", &["3f:2a", "f6:07"]),
    ("secret aGVsbG8hIQ==", &["aGVs"]),
    ("key = aHVudGVyMg==", &["aHVu"]),
    ("\"auth\": \"b3BzOmh1bnRlcjI=\"", &["b3Bz"]),
    // By their form alone.
    ("aws_access_key_id = AKIAIOSFODNN7EXAMPLE", &["AKIAIO"]),
    ("id AKIAIOSFODNN7EXAMPLE", &["AKIAIO"]),
    ("aws_secret_access_key = wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY", &["wJalr", "bPxR", "EXAMPLEKEY"]),
    ("secret access key wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY", &["wJalr", "bPxR"]),
    ("got eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJtMSJ9.c2lnbmF0dXJl from it", &["eyJ", "c2ln"]),
    ("join with abcdef.0123456789abcdef now", &["abcdef", "0123"]),
    ("secret bootstrap-token-abcdef.0123456789abcdef", &["abcdef", "0123"]),
    ("age-secret-key-1qqpqxqzq8q7q6q5q4q3q2q1qqpqxqzq8q7q6q5q4q3q2q1qqpqx", &["qqpqxq"]),
    ("root:$6$rounds=5000$saltsalt$abcDEF./123456789012345678:19000:0:", &["saltsalt", "abcDEF"]),
    ("hash $y$j9T$F5Jx5fExrKuPp53xLKQ..1$tnSYvahCwPBHKZUspmcxMfb0", &["F5Jx", "tnSY"]),
    ("ops:$2b$12$R9h/cIPz0gi.URNNX3kh2OPST9/PgBkqquzi.Ss7KIUgO2t0jWMUW", &["R9h/", "PST9"]),
    ("$argon2id$v=19$m=65536,t=2,p=1$c29tZXNhbHQ$RdescudvJCsgt3ub+b27", &["c29t", "Rdes"]),
    ("userPassword:: {SSHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=", &["W6ph"]),
    ("ghp_16C7e42F292c6912E7710c838347Ae178B4a", &["16C7e4"]),
    ("glpat-a1b2c3d4e5f6g7h8i9j0", &["a1b2c3"]),
    ("GET https://admin:hunter2zz@10.0.0.1:6443/livez", &[C]),
    ("GET https://hunter2zz@10.0.0.1/?token=hunter2zz&x=1", &[C]),
    ("GET https://ops:hunt/er2zz@10.0.0.1/x", &["er2zz"]),
    ("ops:hunter2zz@tcp(10.0.0.1:3306)/db", &[C]),
    ("value bWVkaXVtIGxlbmd0aA== there", &["bWVk"]),
    ("value x9Fq2LmZ7Rt4Vb8Kc1Wd3Ns6 there", &["x9Fq"]),
];

#[test]
fn each_shape_of_a_secret_is_taken_out() {
    let left: Vec<String> = SECRETS
        .iter()
        .map(|(text, secrets)| (text, secrets, redacted(text)))
        .filter(|(_, secrets, clean)| secrets.iter().any(|it| clean.contains(it)) || !clean.contains(TAKEN))
        .map(|(text, _, clean)| format!("{text:?} → {clean:?}"))
        .collect();
    assert!(left.is_empty(), "\n{}", left.join("\n"));
}

#[test]
fn a_secret_is_taken_out_wherever_the_journal_or_a_quotation_puts_it() {
    // A sentence ends with its comma, so a secret with blanks and commas in one cannot be told from it.
    let around: [(&str, &str); 5] = [
        ("Nov 22 20:00:00 m1 quorate[7]: ", ""),
        ("2026-11-22T20:00:00+00:00 m1 etcd[7]: said ", " and stopped"),
        ("# ", ""),
        ("  - ", ""),
        ("cannot be: ", ""),
    ];
    let one_line = SECRETS.iter().filter(|(text, _)| !text.contains('\n'));
    let mut left = Vec::new();
    for (text, secrets) in one_line {
        for (before, behind) in around {
            let clean = redacted(&format!("{before}{text}{behind}"));
            if secrets.iter().any(|it| clean.contains(it)) {
                left.push(format!("{before}{text}{behind} → {clean}"));
            }
        }
    }
    assert!(left.is_empty(), "\n{}", left.join("\n"));
}

/// Nothing of it is secret.
const READABLE: &[&str] = &[
    "prod-east generation 4 (sha256 7f83fb2abfd2a6b3c0ffee7f83fb2abfd2a6b3c0ffee7f83fb2abfd2a6b3c0ff)",
    "/var/lib/quorate/manifests/4-7f83fb2abfd2a6b3c0ffee7f83fb2abfd2a6b3c0ffee7f83fb2abfd2/manifest.yaml",
    "ops ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJ7f0xk5K2b9yQmS1l8sVwXh3nq0aTzJr5uEoPcDgLhi",
    "key: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJ7f0xk5K2b9yQmS1l8sVwXh3nq0aTzJr5uEoPcDgLhi ops@site",
    "key SHA256:uNiVztksCsDhcc0u9e8BrYJLYgVUkZJQ6lkrD8n7Y1M of 'ops' is not an allowed signer",
    "{\"key\":\"SHA256:uNiVztksCsDhcc0u9e8BrYJLYgVUkZJQ6lkrD8n7Y1M\",\"name\":\"ops\"}",
    "-----BEGIN CERTIFICATE-----\nMIIBszCCAVmgAwIBAgIUVTZ1b2s4d0lQbnJ4cUdyZ2pXbHZqTXg0bDRZd0NnWUlL\nS29aSXpqMEVBd0l3\n-----END CERTIFICATE-----\n",
    "-----BEGIN SSH SIGNATURE-----\nU1NIU0lHAAAAAQAAADMAAAALc3NoLWVkMjU1MTkAAAAgJKxoLBJBivUPNTUJUSslQTt2hD\n-----END SSH SIGNATURE-----\n",
    "no secret and no token was found on this line",
    "the token of m1 has expired; a new token is needed",
    "token(s), secret[s] and password[s]; password, token; no secret, at all",
    "m1 tokend[812]: started",
    "m1 secret-service[812]: 4 of 5 secrets, loaded",
    "the password,which is old, was refused; the token;expired",
    "Basic information, basic authentication and Basic c2V0dGluZ3M are no secrets",
    "credential[none], token[required], secret ~ 5 of them",
    "no password set; the passphrase was refused; a password is required",
    "cannot read '/run/credentials/@system/quorate.node': Permission denied",
    "cannot open '/var/lib/quorate/etcd/secret': No such file or directory (os error 2)",
    "system credential quorate.manifest",
    "read at https://10.20.0.13:2379 did not come back",
    "member 8e9e05c52164694d of cluster cdf818194e3a8c32 leads in term 7",
    "_BOOT_ID=6a7f3c1e5d2b48d0a9c8e7f6b5a49382",
    "machine id 6a7f3c1e5d2b48d0a9c8e7f6b5a49382, boot id 1b2c3d4e5f60718293a4b5c6d7e8f901",
    "clusterId: 3f0c6a52-5d0e-4b8e-9a3f-6f2f7a1d9c10",
    "mac: 52:54:00:12:34:56",
    "link eno1 (52:54:00:12:34:56) has 10.20.0.11/24 and fe80::5054:ff:fe12:3456/64",
    "pin: sha256:7f83fb2abfd2a6b3c0ffee7f83fb2abfd2a6b3c0ffee7f83fb2abfd2a6b3c0ff",
    "ca: 7f83fb2abfd2a6b3c0ffee7f83fb2abfd2a6b3c0ffee7f83fb2abfd2a6b3c0ff",
    "public key 7f83fb2abfd2a6b3c0ffee7f83fb2abfd2a6b3c0ffee7f83fb2abfd2a6b3c0ff",
    "--discovery-token-ca-cert-hash sha256:7f83fb2abfd2a6b3c0ffee7f83fb2abfd2a6b3c0ffee7f83fb2abfd2a6b3c0ff",
    "key-file: /var/lib/quorate/pki/node.key",
    "\"private-key\":\"/run/quorate/etcd/node.key\",\"trusted-ca\":\"/run/quorate/etcd/ca.crt\"",
    "the key, certificate and cluster CA do not fit together",
    "install the key and certificates of '/etc/quorate/drop/node.pem'",
    "PasswordAuthentication no",
    "LimitRTTIME=\nKeepConfiguration=yes\nPrivateTmp=yes\nPrivateUsers=\n",
    "{\"auth-token\":null,\"pre-vote\":true,\"password\":\"\"}",
    "effect: NoSchedule, key: node-role.kubernetes.io/control-plane",
    "quorate-etcd.service: Main process exited, code=exited, status=1/FAILURE",
    "sda: ata-Samsung_SSD_860_EVO_1TB_S3Z9NB0K123456",
    "org.freedesktop.NetworkManager.Device.Wireless.AccessPointChanged12",
    "git+https://github.com/quorate/quorate?rev=v0.1.0",
    "PublicKey = xTIBA5rboUvnH4htodjb6e697QjLERt1NAB4mZqp8Dg=",
    "sha512-3q2+7w3q2+7w3q2+7w3q2+7w3q2+7w3q2+7w3q2+7w3q2+7w3q2+7w3q2+7w3q2+7w3q2+7w3q2+7w==",
    "2026-11-22T20:00:00.123456+00:00 m1 quorate[812]: m2 is unknown: this host reaches no member",
    "quorate_etcd_member_info{member=\"8e9e05c52164694d\",name=\"m1\"} 1",
    "invocation 6a7f3c1e5d2b48d0a9c8e7f6b5a49382",
    "commit 9fceb02d0ae598e95dc970b74767f19372d61af8",
];

#[test]
fn what_is_needed_to_understand_a_fault_stays() {
    let changed: Vec<String> = READABLE
        .iter()
        .map(|text| (text, redacted(text)))
        .filter(|(text, clean)| clean != *text)
        .map(|(text, clean)| format!("{text:?} → {clean:?}"))
        .collect();
    assert!(changed.is_empty(), "\n{}", changed.join("\n"));
}

#[test]
fn what_stands_behind_a_secret_stays_too() {
    let table = [
        ("a\n-----BEGIN PRIVATE KEY-----\nx\n-----END PRIVATE KEY-----\nb\n", "a\n[removed]\nb\n"),
        (
            "m1 quorate[1]: using password: hunter2zz, step done\n",
            "m1 quorate[1]: using password: [removed], step done\n",
        ),
        ("m1 quorate[1]: password: hunter2zz, step done\n", "m1 quorate[1]: password: [removed], step done\n"),
        ("{password: x1, user: ops}\n", "{password: [removed], user: ops}\n"),
        ("password: |\n  one\n  two\nafter: 1\n", "password: |\n  [removed]\nafter: 1\n"),
        ("tokens:\n- one\n- two\nafter: 1\n", "tokens:\n[removed]\nafter: 1\n"),
        ("\"token\":\"x\",\"phase\":\"genesis\"", "\"token\":\"[removed]\",\"phase\":\"genesis\""),
        ("https://a:b@10.0.0.1/x", "https://[removed]@10.0.0.1/x"),
        ("password: 'tis not closed\nafter: 'x'\n", "password: '[removed]\nafter: 'x'\n"),
    ];
    for (text, clean) in table {
        assert_eq!(redacted(text), clean, "{text:?}");
    }
}

#[test]
fn what_this_house_writes_stays_readable() {
    let read = |path: &std::path::Path| std::fs::read_to_string(path).unwrap();
    let all = |place: &str| std::fs::read_dir(place).unwrap().map(|entry| entry.unwrap().path());
    let mut texts: Vec<_> = all(concat!(env!("CARGO_MANIFEST_DIR"), "/../../spec/examples"))
        .filter(|path| path.extension().is_some_and(|end| end == "yaml"))
        .collect();
    texts.extend(
        all(concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/cli/status/cases"))
            .flat_map(|case| all(case.to_str().unwrap())),
    );
    assert!(texts.len() > 20, "{texts:?}");
    for path in texts {
        let text = read(&path);
        let clean = redacted(&text);
        let changed = text.lines().zip(clean.lines()).find(|(one, other)| one != other);
        assert_eq!(changed, None, "{}", path.display());
    }
}

/// A compromised daemon must not keep the reader busy. Each text took minutes when a search went to the end of a line.
#[test]
#[expect(clippy::disallowed_methods, reason = "a bound that only a runaway would reach")]
fn no_text_takes_more_than_its_length() {
    let texts = [
        "password: \"",
        "token: [\n",
        "token ",
        "://a:",
        "-----BEGIN CERTIFICATE-----\n",
        "$6$a",
        "Private-Lines: ",
        " token:\n",
        "key aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa ",
        "-----END PRIVATE KEY-----",
        "a:b@",
        "{SSHA}",
        "eyJ.",
        "-u a:b ",
        "'",
        "\"password\",\n",
        "password: |\n  ",
        "\\",
        "<password ",
        "a\n-----END PRIVATE KEY-----",
    ];
    for text in texts {
        let started = std::time::Instant::now();
        redacted(&text.repeat((1 << 16) / text.len()));
        assert!(started.elapsed().as_secs() < 60, "{text:?}");
    }
}

/// Words that mean something here, in any order.
fn odd() -> impl Strategy<Value = String> {
    let words = [
        "password",
        "token",
        "Authorization",
        "bearer",
        "key",
        "value",
        ":",
        "=",
        " ",
        "  ",
        "\"",
        "'",
        "\\",
        "\n",
        "x",
        "é",
        ",",
        "://",
        "@",
        "-----BEGIN ",
        "PRIVATE KEY-----",
        "-----END ",
        "-----",
        "$",
        "{",
        "}",
        "[",
        "|",
        "- ",
        "--",
        "<",
        ">",
        TAKEN,
    ];
    proptest::collection::vec(proptest::sample::select(words.to_vec()), 0..30).prop_map(|words| words.concat())
}

proptest::proptest! {
    #[test]
    fn nothing_odd_on_the_lines_before_and_after_saves_a_secret(before in odd(), after in odd()) {
        let clean = redacted(&format!("{before}\npassword: hunter2zz\n{after}"));
        proptest::prop_assert!(!clean.contains("hunter2zz"), "{}", clean);
    }

    #[test]
    fn any_text_is_read_to_its_end(text in "\\PC*") {
        redacted(&text);
    }
}
