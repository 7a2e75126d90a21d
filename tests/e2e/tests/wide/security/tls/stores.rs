//! Stores and certificates as openssl and keytool make them.

use std::fs;
use std::path::Path;
use std::process::Command;

use testkit::certificates::Issued;
use testkit::{Launcher, OttlaCli, TlsClient};

use super::{Node, kcat};

#[test]
fn the_files_of_openssl_and_keytool_are_read() {
    let folder = tempfile::tempdir().unwrap();
    let made = Command::new("sh").args(["-c", include_str!("stores.sh")]).current_dir(&folder).output().unwrap();
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
    check_key_stores(folder.path());
    check_trust_stores(folder.path());
    check_wrong_passwords(folder.path());
}

fn check_key_stores(folder: &Path) {
    let files = ["windows.pem", "pkcs1.pem", "aes.pem", "des.pem", "openssl.p12", "legacy.p12", "keytool.p12"];
    let listeners = ["WINDOWS", "PKCS1", "AES", "DES", "OPENSSL", "LEGACY", "KEYTOOL", "INLINE", "JKS"];
    let path = |file| folder.join(file).display().to_string();
    let inline = |file| fs::read_to_string(path(file)).expect("the script has made it").replace('\n', " ");
    let launcher = Launcher::default()
        .settings(
            listeners
                .iter()
                .zip(files)
                .map(|(name, file)| format!("listener.name.{name}.ssl.keystore.location={}", path(file))),
        )
        .setting("listener.name.inline.ssl.keystore.key", inline("rsa.key"))
        .setting("listener.name.inline.ssl.keystore.certificate.chain", inline("rsa.crt"))
        .variable("KAFKA_SSL_KEYSTORE_FILENAME", &path("keytool.jks"))
        .variable("KAFKA_LISTENER_NAME_JKS_SSL_KEY_CREDENTIALS", &path("key-password"));
    let node = Node::start_by(launcher, &listeners, "ssl.keystore.location=\nssl.keystore.password=secret");
    let client = path("client.properties");
    fs::write(&client, format!("security.protocol=SSL\nssl.ca.location={}", path("trust.pem"))).expect("room");
    for (listener, address) in &node.addresses {
        let address = format!("localhost:{}", address.port());
        kcat(&address, &folder.join("trust.pem")).run(&["-L"], b"").expect(listener);
        OttlaCli::new(address).run(&["topic", "list", "--command-config", &client], b"").expect(listener);
    }
}

fn check_trust_stores(folder: &Path) {
    let listeners = ["pem", "jks", "p12", "bundle", "keyjks", "keyp12"];
    let stores =
        listeners.map(|it| format!("listener.name.{it}.ssl.truststore.location={}/trust.{it}", folder.display()));
    let node =
        Node::start(&listeners, &(stores.join("\n") + "\nssl.client.auth=required\nssl.truststore.password=secret"));
    for (certificate, key, expected) in [
        ("rsa.crt", "rsa.key", [true; 6]),
        ("sibling.crt", "listed.key", [true, true, true, true, false, false]),
        ("listed.crt", "listed.key", [true, false, false, false, false, false]),
        ("rsa.crt", "listed.key", [false; 6]),
        ("listed.crt", "rsa.key", [false; 6]),
        ("expired.crt", "rsa.key", [false; 6]),
        ("forged.crt", "rsa.key", [false; 6]),
        ("by-listed.crt", "rsa.key", [false; 6]),
        ("by-listed-1.crt", "rsa.key", [false; 6]),
    ] {
        let own = Issued { certificate: folder.join(certificate), key: folder.join(key), keystore: folder.into() };
        for tls in [TlsClient::new, TlsClient::of_tls_1_2].map(|tls| tls(&node.authority, Some(&own))) {
            assert_eq!(listeners.map(|listener| node.connect(listener, &tls).is_ok()), expected, "{certificate} {key}");
        }
    }
}

fn check_wrong_passwords(folder: &Path) {
    for (file, password, whose) in [
        ("keytool.jks", "hunter2", "store"),
        ("keytool.jks", "secret", "key"),
        ("openssl.p12", "hunter2", "store"),
        ("aes.pem", "hunter2", "key"),
        ("des.pem", "hunter2", "key"),
    ] {
        let store = format!("--override=ssl.keystore.location={}", folder.join(file).display());
        let check = [
            "config",
            "check",
            "--override=listeners=SSL://:1",
            &store,
            &format!("--override=ssl.keystore.password={password}"),
        ];
        let said = OttlaCli::offline().run_to_end(&check, b"").expect("it runs").stdout;
        assert!(said.contains(&format!("{file}: the {whose}'s password")) && !said.contains(password), "{said}");
    }
}
