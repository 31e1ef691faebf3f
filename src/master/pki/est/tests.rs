use super::*;
use quorate_model::manifest::Renewal as Service;
use quorate_model::pki::bundle::{self, der};
use quorate_model::pki::keys::Keys;
use quorate_model::pki::renewal::request;
use quorate_model::pki::renewal::testing::{Site, days, now, shell};
use x509_parser::certification_request::X509CertificationRequest;
use x509_parser::prelude::FromDer;

#[test]
fn a_site_pki_keeps_its_subjects_and_gets_the_whole_chain() {
    let place = tempfile::tempdir().unwrap();
    let make = |name: &str, options: &str| {
        let new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -utf8 -multivalue-rdn";
        shell(place.path(), &format!("{new} -keyout {name}.key -out {name} {options}; cat {name}"))
    };
    let (root, other) = (make("root", "-subj /CN=root"), make("other", "-subj /CN=root"));
    let cluster = make("cluster", "-subj /CN=cluster -CA root -CAkey root.key");
    for subject in ["/DC=net/DC=example/CN=m1", "/OU=a/O=Zürich/OU=b/CN=m1", "/OU=a+OU=b/CN=m1+UID=7"] {
        let node = make("node", &format!("-subj {subject} -CA cluster -CAkey cluster.key"));
        let request = request::like(&node, &shell(place.path(), "cat node.key")).unwrap();
        let (_, request) = X509CertificationRequest::from_der(&request).unwrap();
        request.verify_signature().unwrap();
        let expected = [&node, &cluster, &root].map(|pem| der(pem).unwrap());
        let original = bundle::parsed(&expected[0]).unwrap();
        assert_eq!(request.certification_request_info.subject.as_raw(), original.subject().as_raw());
        assert_eq!(with_issuers(&node, &format!("{other}{root}{cluster}{root}")).unwrap(), expected.map(Into::into));
    }
}

#[tokio::test]
async fn a_service_that_defers_each_request_gets_it_again_in_a_form_that_openssl_reads() {
    use quorate_testkit::server::{Answer, Pages, Server};
    let place = tempfile::tempdir().unwrap();
    let (site, paths) = (Site::new(None), quorate_base::paths::Paths::below(place.path()));
    std::fs::create_dir_all(paths.enrolment()).unwrap();
    let bundle = site.issued(now() - days(21));
    let granted = |at: usize| {
        let certificate = site.authority.certify(&site.profiles(now())[at], &Keys::of(&bundle).public().unwrap()[at]);
        std::fs::write(place.path().join("new"), certificate.unwrap()).unwrap();
        Answer::file(shell(place.path(), "openssl crl2pkcs7 -nocrl -certfile new -outform der | base64").as_bytes())
    };
    let later = |status, seconds| Answer::status(status, &format!("Retry-After: {seconds}\r\n"));
    let answers = vec![later("202 Accepted", 90), granted(0), later("503 Busy", 7200), granted(1)];
    let server =
        Server::start([127, 0, 0, 1].into(), "127.0.0.1", Pages::from([("*".into(), Answer::Series(answers))]));
    let service = Service { url: server.url("/est"), serving_url: None, ca: Some(server.ca_pem.clone()) };
    let renewal = Renewal { service, bundle };
    for pause in [90, 7200] {
        renew(&paths, &renewal, &site.desired(), now()).await.unwrap();
        let tried: Tried = serde_json::from_slice(&std::fs::read(paths.not_renewed()).unwrap()).unwrap();
        assert_eq!(tried.retry_after_s, Some(pause), "{tried:?}");
    }
    renew(&paths, &renewal, &site.desired(), now()).await.unwrap();
    assert!(paths.renewed().exists());
    let requests = server.requests.lock().unwrap();
    assert!(requests.len() == 4 && requests[0] == requests[1] && requests[2] == requests[3]);
    std::fs::write(place.path().join("body"), &requests[0].1).unwrap();
    assert!(shell(place.path(), "openssl base64 -d <body | openssl req -inform der -noout -subject").contains("m1"));
}
