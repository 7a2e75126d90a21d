//! Downloads the clients and tools of the wide tests into the target directory. Each test would get what it needs by itself, but later,
//! and on its own time limit.

use std::thread;

use testkit::ClientProgram::{FranzGo, Java, Sarama};
use testkit::{
    Browser, ClientProgram, ClientSuite, Example, KafkaTools, NodePackage, PythonPackage, Redis, RedisProgram,
    Serializers,
};

/// Installs all that is not there yet, with the package managers side by side.
pub(crate) fn install() -> anyhow::Result<()> {
    let with_maven = || {
        KafkaTools::get().and_then(|_| KafkaTools::with_applications()).and_then(|_| Java.install())?;
        Example::Java.command().and_then(|_| RedisProgram::Lettuce.command()).map(drop)
    };
    let mut others = ClientProgram::ALL.into_iter().filter(|program| ![Java, FranzGo, Sarama].contains(program));
    thread::scope(|scope| {
        let installations = [
            // Two runs of Maven would get in each other's way in its repository.
            scope.spawn(with_maven),
            // This builds all programs in Go.
            scope.spawn(|| FranzGo.install()),
            scope.spawn(ClientSuite::install_kafka_python),
            scope.spawn(|| others.try_for_each(ClientProgram::install)),
            scope.spawn(|| [Example::Python, Example::Node].into_iter().try_for_each(|it| it.command().map(drop))),
            // These install the other programs and examples in their languages too.
            scope.spawn(|| RedisProgram::RedisPy.command().and_then(|_| RedisProgram::Ioredis.command()).map(drop)),
            scope.spawn(|| [Serializers::Python, Serializers::Node].into_iter().try_for_each(Serializers::install)),
            scope.spawn(|| NodePackage::install().map(drop)),
            scope.spawn(|| PythonPackage::install().map(drop)),
            scope.spawn(|| Browser::get().map(drop)),
            scope.spawn(|| Redis::program("redis-server").map(drop)),
        ];
        installations.into_iter().try_for_each(|installation| installation.join().expect("it ends with a result"))
    })
}
