//! Downloads the clients and tools of the wide tests into the target directory. Each test would get what it needs by itself, but later,
//! and on its own time limit.

use std::thread;

use testkit::{ClientProgram, ClientSuite, KafkaTools};

/// Installs all that is not there yet, with the package managers side by side.
pub(crate) fn install() -> anyhow::Result<()> {
    thread::scope(|scope| {
        let installations = [
            // Two runs of Maven would get in each other's way in its repository.
            scope.spawn(|| KafkaTools::get().and_then(|_| ClientProgram::Java.install())),
            scope.spawn(|| ClientProgram::FranzGo.install()),
            scope.spawn(ClientSuite::install_kafka_python),
            scope.spawn(|| {
                let mut others = ClientProgram::ALL.into_iter().filter(|program| *program != ClientProgram::Java);
                others.try_for_each(ClientProgram::install)
            }),
        ];
        installations.into_iter().try_for_each(|installation| installation.join().expect("it ends with a result"))
    })
}
