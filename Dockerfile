# The image. `docker build -t ottla .` needs nothing but Docker. `cargo xtask image` and the tests make the same image from a binary that
# is built outside of a container: packaging/image/context.sh reads the last stage of this file.

FROM rust:1.100.1-bookworm AS build
# Without this, rustup would first get what only development needs.
ENV RUSTUP_TOOLCHAIN=1.100.1
RUN apt-get update && apt-get install --yes --no-install-recommends busybox-static ca-certificates
WORKDIR /ottla
COPY . .
RUN RUSTFLAGS="-C target-feature=+crt-static" cargo build --release --locked --package ottla --target "$(uname -m)-unknown-linux-gnu" \
    && packaging/image/root.sh "target/$(uname -m)-unknown-linux-gnu/release/ottla" /bin/busybox /image

FROM scratch
COPY --from=build /image /
ENV PATH=/opt/kafka/bin:/usr/bin:/bin
USER 1000:1000
# The data then outlives a container that Compose creates again. A volume at the data directory itself would hide one at its parent.
VOLUME /var/lib/kafka
EXPOSE 9092
HEALTHCHECK --interval=2s --timeout=5s --start-period=30s CMD ["wget", "-q", "-O", "/dev/null", "http://localhost:9644/healthz"]
CMD ["/etc/kafka/docker/run"]
