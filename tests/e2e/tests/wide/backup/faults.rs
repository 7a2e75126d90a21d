//! Wrong settings, a store that hangs, and corrupt objects.
#![expect(clippy::disallowed_methods, reason = "the tests damage the files of a bucket")]

use testkit::certificates::Authority;
use testkit::{Launcher, ObjectStore, OttlaCli, Protection, wait};

use super::{failure, json, minio, node_with, ottla, records};

#[test]
fn a_wrong_setting_is_named_without_its_secret() {
    let store = minio();
    let owner = Launcher::default().settings(store.settings()).start().expect("the node starts");
    ottla(&owner.bootstrap(), "backup now", "");

    for (name, value, expected) in [
        ("bucket.secret.access.key", "a-wrong-secret", "access is denied"),
        ("bucket.url", "s3://missing/prod", "the bucket does not exist"),
        ("bucket.url", store.url, "the backup of another cluster"),
    ] {
        let others = store.settings().into_iter().filter(|setting| !setting.starts_with(name));
        let launcher = Launcher::default().settings(others).setting(name, value).variable("OTTLA_LOG", "debug");
        let node = launcher.start().expect("the node starts");
        ottla(&node.bootstrap(), "produce orders", "served");

        let failures = ["backup now", "backup status", "cluster describe"].map(|it| failure(&node.bootstrap(), it));
        assert!(failures.iter().all(|output| output.contains(expected)), "{failures:#?}");
        let all = failures.concat() + &ottla(&node.bootstrap(), "config describe --broker 1", "") + &node.stderr();
        assert!(!all.contains("a-wrong-secret") && !all.contains(ObjectStore::SECRET), "{all}");
    }
}

#[test]
fn a_locked_bucket_is_written_once_its_ca_and_key_are_mended_without_a_restart() -> anyhow::Result<()> {
    let authority = Authority::new();
    let store = ObjectStore::protected_minio(&authority, Protection::ObjectLock)?;
    let files = tempfile::tempdir()?;
    let ca_file = files.path().join("ca.pem");
    let secret_file = files.path().join("AWS_SECRET_ACCESS_KEY");
    std::fs::write(&secret_file, "a-revoked-secret")?;

    let check = format!("ottla config check --override bucket.url=s3://b --override bucket.ca.location={ca_file:?}");
    assert!(crate::manual::run(files.path(), &[], &check).unwrap_err().contains("bucket.ca.location="));

    let node = Launcher::default()
        .setting("bucket.url", store.url)
        .setting("bucket.endpoint", &store.endpoint)
        .setting("bucket.access.key.id", ObjectStore::KEY_ID)
        .setting("bucket.ca.location", ca_file.display())
        .setting("bucket.credentials.directory", files.path().display())
        .start()?;
    let broker = &node.bootstrap();
    let fails_with = |text: &str| wait::until(text, || failure(broker, "backup now").contains(text).then_some(()));
    ottla(broker, "produce orders", "first");
    fails_with("bucket.ca.location=");

    std::fs::copy(Authority::new().path(), &ca_file)?;
    fails_with("not signed by a trusted CA (bucket.ca.location)");
    std::fs::copy(authority.path(), &ca_file)?;
    fails_with("SignatureDoesNotMatch: The request signature");

    std::fs::write(&secret_file, format!("{}\n", ObjectStore::SECRET))?;
    wait::until("a point is written", || OttlaCli::new(broker).run(&["backup", "now"], b"").ok());
    ottla(broker, "backup verify", "");
    Ok(())
}

#[test]
fn a_store_that_hangs_stops_neither_clients_nor_a_restart() -> anyhow::Result<()> {
    let store = minio();
    let mut node = Launcher::default().settings(store.settings()).setting("backup.interval.ms", 100).start()?;
    ottla(&node.bootstrap(), "backup now", "");

    store.set_paused(true)?;
    ottla(&node.bootstrap(), "produce orders", "before");
    node.stop()?;
    node.start()?;
    ottla(&node.bootstrap(), "produce orders", "after");

    store.set_paused(false)?;
    ottla(&node.bootstrap(), "backup now", "");
    ottla(&node.bootstrap(), "topic restore orders --as copy", "");
    assert_eq!(records(&node.bootstrap(), "copy", "%o %s"), ["0 before", "1 after"]);
    Ok(())
}

#[test]
fn a_corrupt_object_is_named_never_restored_and_uploaded_again() -> anyhow::Result<()> {
    let bucket = tempfile::tempdir()?;
    let node = node_with(bucket.path());
    let broker = &node.bootstrap();
    ottla(broker, "produce orders", "first");
    ottla(broker, "backup now", "");
    let object = std::fs::read_dir(bucket.path().join("data"))?.next().expect("one object")?;
    ottla(broker, "produce orders", "second");
    let point = &json(broker, "backup now")["number"];

    let mut bytes = std::fs::read(object.path())?;
    *bytes.last_mut().expect("it has bytes") ^= 1;
    std::fs::write(object.path(), bytes)?;
    let names_it = |command: &str| {
        let output = failure(broker, command);
        assert!(output.contains(&*object.file_name().to_string_lossy()), "{output}");
    };
    names_it(&format!("topic restore orders --as copy --point {point}"));
    names_it("backup status");
    // The stuck restore alone has had the records uploaded again.
    ottla(broker, &format!("backup verify --point {}", json(broker, "backup now")["number"]), "");
    names_it("backup verify");

    ottla(broker, "backup cancel-restore", "");
    ottla(broker, &format!("topic restore orders --as rest --point {point} --skip-corrupt"), "");
    assert_eq!(records(broker, "rest", "%o %s"), ["1 second"]);
    assert!(failure(broker, "cluster describe").contains("rest-0"), "the loss is reported");

    ottla(broker, "backup now", "");
    ottla(broker, "topic restore orders --as copy", "");
    assert_eq!(records(broker, "copy", "%o %s"), ["0 first", "1 second"]);
    Ok(())
}

/// The bucket was written with `backup.object.bytes=1024`, so that it has pages, chunks and packs.
#[test]
fn a_bucket_of_format_1_is_restored() -> anyhow::Result<()> {
    let bucket = tempfile::tempdir()?;
    let unpack = concat!("tar --extract --gzip --file ", env!("CARGO_MANIFEST_DIR"), "/data/bucket-1.tar.gz");
    crate::manual::run(bucket.path(), &[], unpack).expect("the bucket is unpacked");
    let node = node_with(bucket.path());
    let broker = &node.bootstrap();

    ottla(broker, "backup verify", "");
    ottla(broker, "cluster restore --drill", "");
    let mut expected = Vec::from_iter((0..200).map(|offset| format!("{offset} order-{offset}")));
    expected.sort();
    assert_eq!(records(broker, "orders", "%o %s"), expected);
    assert_eq!(ottla(broker, "consume orders --group billing --exit", ""), "order-199\n");
    Ok(())
}
