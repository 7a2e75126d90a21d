//! The permitted dependencies between crates: the table of ARCHITECTURE.md, compared with `cargo metadata`.

use std::collections::BTreeMap;

use cargo_metadata::{DependencyKind, Package};
use tidy::{assert_none, metadata, sources};

/// The crates from ground to roof. A crate uses only crates on earlier lines; crates on the same line do not use each other.
const LAYERS: &[&[&str]] = &[
    &["ottla-base"],
    &["ottla-records", "ottla-protocol", "ottla-settings"],
    &[
        "ottla-storage",
        "ottla-metadata",
        "ottla-coordinator",
        "ottla-queue",
        "ottla-stream",
        "ottla-schema",
        "ottla-net",
    ],
    &["ottla-replica", "ottla-controller", "ottla-security", "ottla-client"],
    &["ottla-broker", "ottla-peer"],
    &["ottla-server", "ottla-resp", "ottla-admin"],
    &["ottla-http", "ottla-mirror", "ottla-backup"],
    &["ottla-node", "ottla-outbox"],
    &["ottla"],
];

/// Third-party crates that only these crates may use directly. They hide them behind an interface of their own.
const WRAPPERS: &[(&str, &[&str])] = &[
    ("kafka-protocol", &["ottla-protocol"]),
    ("object_store", &["ottla-backup"]),
    ("openraft", &["ottla-controller"]),
    ("openraft-rt", &["ottla-controller"]),
    ("openraft-rt-tokio", &["ottla-controller"]),
    ("protox", &["ottla-schema"]),
    ("prost-reflect", &["ottla-schema"]),
    ("socket2", &["ottla-net"]),
    ("getrandom", &["ottla-base"]),
    ("tikv-jemallocator", &["ottla"]),
];

/// Crates without I/O: they spawn no task and use no async runtime.
const SANS_IO: &[&str] = &[
    "ottla-base",
    "ottla-records",
    "ottla-protocol",
    "ottla-settings",
    "ottla-storage",
    "ottla-metadata",
    "ottla-coordinator",
    "ottla-queue",
    "ottla-stream",
    "ottla-schema",
    "ottla-replica",
];

fn crates() -> Vec<Package> {
    let packages = metadata().packages.into_iter();
    packages.filter(|package| package.manifest_path.components().any(|part| part.as_str() == "crates")).collect()
}

/// The dependencies of a crate, without those of its tests.
fn dependencies(package: &Package) -> impl Iterator<Item = &str> {
    let dependencies = package.dependencies.iter().filter(|dependency| dependency.kind != DependencyKind::Development);
    dependencies.map(|dependency| dependency.name.as_str())
}

#[test]
fn crates_use_only_crates_below_them() {
    let layer_of: BTreeMap<&str, usize> =
        LAYERS.iter().enumerate().flat_map(|(layer, names)| names.iter().map(move |name| (*name, layer))).collect();
    let mut found = Vec::new();
    for package in crates() {
        let name = package.name.as_str();
        let Some(layer) = layer_of.get(name) else {
            found.push(format!("{name} has no layer: say in {} where it belongs", file!()));
            continue;
        };
        for dependency in dependencies(&package) {
            if layer_of.get(dependency).is_some_and(|below| below >= layer) {
                found.push(format!("{name} uses {dependency}, which is not below it"));
            }
        }
    }
    assert_none(&found, "crates use only crates on lower lines (ARCHITECTURE.md)");
}

#[test]
fn no_service_takes_the_whole_broker() {
    let mut found = Vec::new();
    for source in sources() {
        let file = source.path.strip_prefix("crates/ottla-broker/src/");
        if matches!(file, None | Some("lib.rs" | "broker.rs")) {
            continue;
        }
        for (number, line) in source.lines() {
            let code = line.split("//").next().unwrap_or_default();
            let mut paths = code.split(|c: char| !c.is_alphanumeric() && !"_:".contains(c));
            if paths.any(|path| ["Broker", "crate::Broker", "crate::broker::Broker"].contains(&path)) {
                found.push(format!("{}:{number}", source.path));
            }
        }
    }
    assert_none(&found, "a service holds the parts that it uses");
}

#[test]
fn clients_do_not_depend_on_tls_or_sasl() {
    let clients =
        crates().into_iter().filter(|package| ["ottla-client", "ottla-admin"].contains(&package.name.as_str()));
    let secured = clients.filter(|package| dependencies(package).any(|dependency| dependency == "ottla-security"));
    let found: Vec<String> = secured.map(|package| format!("{} uses ottla-security", package.name)).collect();
    assert_none(&found, "a client is handed a Transport, which does TLS and SASL");
}

#[test]
fn product_crates_do_not_use_test_crates() {
    let tests: Vec<String> = metadata()
        .packages
        .iter()
        .filter(|package| package.manifest_path.components().any(|part| part.as_str() == "tests"))
        .map(|package| package.name.to_string())
        .collect();
    let mut found = Vec::new();
    for package in crates() {
        for dependency in &package.dependencies {
            let only_unifies_features = dependency.name == "features" && dependency.kind == DependencyKind::Development;
            if tests.contains(&dependency.name) && !only_unifies_features {
                found.push(format!("{} uses {}", package.name, dependency.name));
            }
        }
    }
    assert_none(&found, "crates/ uses nothing of tests/");
}

#[test]
fn third_party_crates_are_used_only_by_their_wrappers() {
    let mut found = Vec::new();
    for package in crates() {
        for dependency in dependencies(&package) {
            let wrapper = WRAPPERS.iter().find(|(third_party, _)| *third_party == dependency);
            if let Some((third_party, wrappers)) =
                wrapper.filter(|(_, wrappers)| !wrappers.contains(&package.name.as_str()))
            {
                found.push(format!("{} uses {third_party}, whose wrapper is {}", package.name, wrappers.join(", ")));
            }
        }
    }
    assert_none(&found, "what others wrote is known to one crate");
}

#[test]
fn sans_io_crates_use_no_async_runtime() {
    let mut found = Vec::new();
    for package in crates().iter().filter(|package| SANS_IO.contains(&package.name.as_str())) {
        let runtimes =
            dependencies(package).filter(|dependency| dependency.starts_with("tokio") || *dependency == "futures-util");
        found.extend(runtimes.map(|runtime| format!("{} uses {runtime}", package.name)));
    }
    assert_none(&found, "async begins at net (ARCHITECTURE.md)");
}

#[test]
fn every_crate_takes_lints_licence_and_name_from_the_workspace() {
    let mut found = Vec::new();
    for package in metadata().packages {
        let folder = package.manifest_path.parent().and_then(|folder| folder.file_name()).unwrap_or_default();
        if folder != package.name.as_str() {
            found.push(format!("{} lies in a folder named {folder}", package.name));
        }
        if package.license.as_deref() != Some("Apache-2.0") {
            found.push(format!("{} has the licence {:?}", package.name, package.license));
        }
        let manifest =
            tidy::read(package.manifest_path.strip_prefix(tidy::root()).expect("a member lies in the tree").as_str());
        // `features` has no code, and uses none of its dependencies.
        if package.name != "features" && !manifest.contains("[lints]\nworkspace = true") {
            found.push(format!("{} does not take the workspace's lints", package.name));
        }
        if package.description.is_none() {
            found.push(format!("{} has no description", package.name));
        }
    }
    assert_none(&found, "folder = crate, Apache-2.0, the workspace's lints, a description");
}
