//! Stops a build for another system than Linux. Every crate depends on this one, so cargo runs this among the first.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var("CARGO_CFG_TARGET_OS").is_ok_and(|system| system != "linux") {
        println!("cargo::error=Ottla runs only on Linux. On this system, use Docker:");
        println!("cargo::error=docker build -t ottla . && docker run --rm -p 127.0.0.1:9092:9092 ottla");
    }
}
