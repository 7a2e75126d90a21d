#!/bin/sh
# Makes the file system of the image: root.sh OTTLA BUSYBOX FOLDER [CA_FOLDER]
# Both programs are static, so the image needs no libraries. The paths are those of the apache/kafka image.
set -eu
umask 022
ottla=$1 busybox=$2 root=$3
# The public CAs of Debian's ca-certificates. The bundle in /etc/ssl would also have those that were added on this machine.
authorities=${4:-/usr/share/ca-certificates/mozilla}
here=$(dirname "$0")

mkdir -p "$root/bin" "$root/usr/bin" "$root/opt/kafka/bin" "$root/etc/kafka/docker" "$root/etc/ottla" "$root/mnt/shared/config"
install -m 755 "$ottla" "$root/usr/bin/ottla"
install -m 755 "$busybox" "$root/bin/busybox"
install -m 755 "$here/run" "$root/etc/kafka/docker/run"
install -m 755 "$here/bash" "$root/bin"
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
done
# The others say that they are not served yet.
for tool in dump-log groups producer-perf-test; do
    ln -s /usr/bin/ottla "$root/opt/kafka/bin/kafka-$tool.sh"
done

# Any user may run the image, so all may write where the node writes. People mount volumes at either of these two names.
mkdir -p "$root/var/lib/kafka/data" "$root/home/appuser" "$root/tmp"
chmod 777 "$root/var/lib/kafka/data" "$root/home/appuser"
chmod 1777 "$root/tmp"
ln -s /var/lib/kafka/data "$root/tmp/kraft-combined-logs"
