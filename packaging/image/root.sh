#!/bin/sh
# Makes the file system of the image: root.sh OTTLA BUSYBOX FOLDER [CA_FOLDER]
# The paths are those of the apache/kafka image, with links for the scripts that were written for Confluent's and Bitnami's.
set -eu
umask 022
ottla=$1 busybox=$2 root=$3
# The public CAs of Debian's ca-certificates. The bundle in /etc/ssl would also have those that were added on this machine.
authorities=${4:-/usr/share/ca-certificates/mozilla}
here=$(dirname "$0")

mkdir -p "$root/bin" "$root/usr/bin" "$root/opt/kafka/bin" "$root/etc/kafka/docker" "$root/etc/ottla" "$root/mnt/shared/config"

# Installs the program $1 at $2, with the libraries that it needs. The shipped ottla needs none.
add() {
    install -m 755 "$1" "$root$2"
    # The image has no ld.so.conf, so the libraries go where the loader looks by itself. The loader keeps its path.
    ldd "$1" 2>/dev/null | while read -r name _ path _; do
        case $name:$path in
        /*) install -D -m 755 "$name" "$root$name" ;;
        *:/*) install -D -m 755 "$path" "$root/lib/$name" ;;
        esac
    done
}
add "$ottla" /usr/bin/ottla
# Scripts use arrays and /dev/tcp. And busybox's sh, env and timeout would run its own nc, whatever the PATH says.
for program in bash env timeout; do
    add "$(PATH=/usr/bin:/bin command -v $program)" /bin/$program
done
ln -s bash "$root/bin/sh"

install -m 755 "$busybox" "$root/bin/busybox"
install -m 755 "$here/run" "$root/etc/kafka/docker/run"
install -m 644 "$here/volumes.sh" "$root/etc/kafka/docker"
install -m 755 "$here"/bin/* "$root/bin"
install -m 644 "$here/server.properties" "$root/etc/ottla/server.properties"
install -m 644 "$here/passwd" "$here/group" "$here/nsswitch.conf" "$root/etc"
mkdir -p "$root/etc/ssl/certs"
awk 1 "$authorities"/*.crt >"$root/etc/ssl/certs/ca-certificates.crt"
for applet in $("$busybox" --list); do
    [ -e "$root/bin/$applet" ] || ln -s busybox "$root/bin/$applet"
done

# Kafka's tools, as the images of Apache and of others name them.
for tool in acls broker-api-versions cluster configs console-consumer console-producer console-share-consumer consumer-groups \
    features get-offsets delete-records leader-election log-dirs metadata-quorum reassign-partitions server-start share-groups storage \
    topics transactions; do
    ln -s /usr/bin/ottla "$root/opt/kafka/bin/kafka-$tool.sh"
    ln -s /usr/bin/ottla "$root/opt/kafka/bin/kafka-$tool"
    ln -s /usr/bin/ottla "$root/bin/kafka-$tool"
done
# The others say that they are not served yet.
for tool in dump-log groups producer-perf-test; do
    ln -s /usr/bin/ottla "$root/opt/kafka/bin/kafka-$tool.sh"
done

for program in "$root"/bin/*; do
    ln -s "../../bin/${program##*/}" "$root/usr/bin"
done
mkdir -p "$root/opt/bitnami/kafka" "$root/usr/sbin" "$root/etc/confluent/docker"
ln -s /opt/kafka/bin "$root/opt/bitnami/kafka/bin"
mkdir -p "$root/opt/bitnami/scripts/kafka"
for directory in "$root" "$root/opt/bitnami/scripts/kafka"; do
    ln -s /etc/kafka/docker/run "$directory/run.sh"
    ln -s /bin/env "$directory/entrypoint.sh"
done
ln -s /bin/env "$root/__cacert_entrypoint.sh"

# Testcontainers edits the first two of Confluent's scripts before it runs them.
confluent=$root/etc/confluent/docker
install -m 777 "$here/confluent-step" "$confluent/configure"
install -m 777 "$here/confluent-step" "$confluent/ensure"
ln -s /etc/kafka/docker/run "$confluent/run"
ln -s /etc/kafka/docker/run "$confluent/launch"
touch "$confluent/bash-config"
chmod 777 "$confluent"

# Any user may run the image, so all may write where the node writes. People mount volumes at either of these two names.
mkdir -p "$root/var/lib/kafka/data" "$root/home/appuser" "$root/tmp"
chmod 777 "$root/var/lib/kafka/data" "$root/home/appuser"
chmod 1777 "$root/tmp"
# A new named volume gets the rights of its mount point.
for volume in bitnami bitnami/kafka bitnami/kafka/data kafka kafka/data tmp/kafka-logs opt/kafka/data var/lib/redpanda/data; do
    install -d -m 777 "$root/$volume"
done
ln -s /var/lib/kafka/data "$root/tmp/kraft-combined-logs"
