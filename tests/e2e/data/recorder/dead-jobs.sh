#!/usr/bin/env bash
# Writes dead-jobs.tar.gz: the log directory of a node whose dead jobs are partly untracked. stored_data/dead_jobs.rs lists them.
# Usage: dead-jobs.sh BINARY_OF_0.5 BINARY_OF_0.6 ARCHIVE
set -euo pipefail
folder=$(mktemp -d) address=127.0.0.1:19101
trap 'kill $(jobs -p) 2>/dev/null; wait; rm -rf "$folder"' EXIT

start() {
    binary=$1
    KAFKA_LISTENERS=PLAINTEXT://$address KAFKA_ADMIN_LISTENERS='' KAFKA_LOG_DIRS=$folder/data KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS=3 \
        KAFKA_LOG_RETENTION_MS=-1 "$binary" start &
    until ottla health; do sleep 0.2; done
}
stop() { kill $!; wait; }
ottla() { "$binary" "$@" --bootstrap-server $address; }
work() { "$binary" queue work "$1" --exit --concurrency "${3:-1}" --bootstrap-server $address -- sh -c "exit $2"; }
kill_jobs() { ottla queue add "$@"; work "$1" 65; }

start "$1"
ottla queue create mail
kill_jobs mail m0 m1 m2 m3 m4 m5
ottla queue redrive mail --letter 0:0
ottla queue redrive mail --letter 0:3
work mail 0
ottla queue create audit --dead-letter-topic dlq.mail
kill_jobs audit a0
ottla queue create wide --partitions 3
seq -f '%g:job' 600 | ottla produce wide --key-separator :
work wide 65 20
stop

start "$2"
kill_jobs mail m6 m7
ottla queue remove mail:0:7
ottla queue create pay
kill_jobs pay p0 p1
ottla queue remove pay:0:0
ottla topic delete pay --yes
ottla queue create pay
ottla queue add pay new0 new1
ottla consume audit --group audit.redrive --from beginning --exit
ottla queue list
stop

tar --create --sparse --gzip --file "$3" --directory "$folder/data" .
