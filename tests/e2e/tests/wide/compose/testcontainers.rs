//! The image in the Kafka modules of Testcontainers. The test's network has no way out, so none pulls another image.

use testkit::Testcontainers::{self, Go, Java, Node, Python};
use testkit::network::in_own_network;

use super::engine::Engine;

const IMAGE: &str = "ottla:0.6.0";

/// `$0` is the broker's address. Node's module returns before any image listens, and only `kcat -L` retries.
const ROUND_TRIP: &str = "kcat -b $0 -L -m 30 && echo hello | kcat -b $0 -P -t events \
    && kcat -b $0 -G readers -o beginning -c 1 events | grep -x hello";

#[test]
fn the_module_for_python_starts_the_image() {
    check(&[Python]);
}

#[test]
#[ignore = "installs three large libraries: cargo xtask soak testcontainers"]
fn the_other_modules_start_the_image() {
    check(&[Java, Go, Node]);
}

fn check(modules: &[Testcontainers]) {
    let command = |module: &Testcontainers| module.command().expect("the module is installed");
    in_own_network(
        || modules.iter().map(command).for_each(drop),
        || {
            let engine = Engine::with_image(IMAGE).expect("Docker's engine runs");
            for module in modules {
                let output = engine.run(command(module).args([IMAGE, "timeout", "60", "sh", "-c", ROUND_TRIP]));
                assert!(output.as_ref().is_ok_and(|it| it.contains("hello")), "{module:?}: {output:?}");
            }
        },
    );
}
