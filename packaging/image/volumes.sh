# Sourced by `run`. Finds volumes at the data paths of other Kafka images, and sets KAFKA_LOG_DIRS to one, or says why not.
own=/var/lib/kafka/data
others="/bitnami/kafka/data /bitnami/kafka /bitnami /kafka/data /kafka /tmp/kafka-logs /opt/kafka/data /var/lib/redpanda/data"

is_volume() {
    cut -d ' ' -f 5 /proc/self/mountinfo 2>/dev/null | grep -qxF "$1"
}

is_ottla() {
    [ -e "$1/manifest.0" ] || [ -e "$1/.start_counter" ]
}

has_foreign_data() {
    for directory in "$1" "$1"/*; do
        [ -e "$directory/meta.properties" ] && ! is_ottla "$directory" && return
    done
    [ -e "$1/pid.lock" ]
}

warn() {
    echo "WARN $*" >&2
}

fail() {
    echo "ottla: $*" >&2
    exit 1
}

# Prints the log directories of earlier runs, whose volume may have had another path then.
existing() {
    for volume in $own /var/lib/kafka $others; do
        for directory in "$volume" "$volume/ottla" "$volume/data"; do
            ! is_ottla "$directory" || echo "$directory"
        done
    done | awk '!seen[$0]++'
}

# Prints the candidates for the log directory, the best first.
candidates() {
    [ ! -e $own/meta.properties ] || echo $own
    existing
    if ! is_volume $own && [ -z "$(ls -A $own)" ]; then
        for volume in $others; do
            # Kafka would not start again with a foreign directory among its partitions.
            if is_volume "$volume" && [ -w "$volume" ] && [ ! -e "$volume/meta.properties" ]; then
                echo "$volume/ottla"
            fi
        done
    fi
    echo $own
}

log_dirs=${KAFKA_LOG_DIRS:-${KAFKA_CFG_LOG_DIRS:-${KAFKA_LOG_DIR:-${KAFKA_CFG_LOG_DIR:-}}}}
if [ -z "$log_dirs" ] && [ -e "$mounted_settings" ]; then
    log_dirs=$(tr -d '\000\r' <"$mounted_settings" | sed -n 's/^[^#!a-z]*log\.dirs*[[:space:]=:]\{1,\}//p')
    if [ -w . ] || [ -e data ]; then
        log_dirs=${log_dirs:-./data}
    fi
fi
if [ -z "$log_dirs" ]; then
    log_dirs=$(candidates | sed -n 1p)
    if [ "$log_dirs" = $own ] && ! is_volume $own && [ -z "$(ls -A $own)" ]; then
        for volume in $others; do
            ! is_volume "$volume" ||
                fail "the volume at $volume has Kafka's data, or user $(id -u) may not write to it: mount a volume at $own, or set KAFKA_LOG_DIRS."
        done
    fi
    [ "$log_dirs" = $own ] && [ ! -e "$mounted_settings" ] || export KAFKA_LOG_DIRS="$log_dirs"
fi
used=$(for directory in $(echo "$log_dirs" | tr , ' '); do readlink -f "$directory" || echo "$directory"; done)

for directory in $(existing); do
    echo "$used" | grep -qxF "$directory" || warn "$directory has a node's data, which is not served: set KAFKA_LOG_DIRS to it."
done
for volume in $own $others; do
    is_volume "$volume" || continue
    echo "$used" | grep -Eq "^$volume(/|\$)" ||
        warn "the volume at $volume is not used: records go to $log_dirs. Mount a volume there that user $(id -u) may write to."
    if [ "$volume" != $own ] && has_foreign_data "$volume"; then
        warn "the volume at $volume has another broker's topics, which are kept but not served: copy them with \`ottla mirror\`."
    fi
done

for file in /bitnami/kafka/config/server.properties /opt/bitnami/kafka/config/server.properties; do
    # It may be what turns TLS and SASL on.
    [ ! -e $file ] || [ -e "$mounted_settings" ] || fail "$file is not read: mount it at $mounted_settings, or remove it."
done
[ ! -e /docker-entrypoint-initdb.d ] || warn "the scripts in /docker-entrypoint-initdb.d are not run: run them in an init container."
