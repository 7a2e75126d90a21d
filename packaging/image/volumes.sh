# Sourced by `run`. Finds volumes at the data paths of other Kafka images, and sets KAFKA_LOG_DIRS to one or warns that it is not used.
own=/var/lib/kafka/data
others="/bitnami/kafka/data /bitnami/kafka /bitnami /kafka/data /kafka /tmp/kafka-logs /opt/kafka/data /var/lib/redpanda/data"

is_volume() {
    cut -d ' ' -f 5 /proc/self/mountinfo 2>/dev/null | grep -qxF "$1"
}

has_own_data() {
    [ -e "$1/.start_counter" ]
}

has_foreign_data() {
    for directory in "$1" "$1"/*; do
        [ -e "$directory/meta.properties" ] && ! has_own_data "$directory" && return
    done
    [ -e "$1/pid.lock" ]
}

warn() {
    echo "WARN $*" >&2
}

# Prints the log directory in the volume $1, if that is the one to use.
choose() {
    for directory in "$1/ottla" "$1" "$1/data"; do
        has_own_data "$directory" && echo "$directory" && return
    done
    # Kafka would not start again with a foreign directory among its partitions.
    if ! is_volume $own && ! is_volume /var/lib/kafka && [ -w "$1" ] && [ ! -e "$1/meta.properties" ]; then
        echo "$1/ottla"
    fi
}

log_dirs=${KAFKA_LOG_DIRS:-${KAFKA_CFG_LOG_DIRS:-${KAFKA_LOG_DIR:-${KAFKA_CFG_LOG_DIR:-}}}}
if [ -z "$log_dirs" ] && [ -e "$mounted_settings" ]; then
    log_dirs=$(sed -n 's/^ *log\.dirs* *[=:] *//p' "$mounted_settings")
    log_dirs=${log_dirs:-./data}
elif [ -z "$log_dirs" ] && [ -n "$(ls -A $own 2>/dev/null | grep -vx 'lost+found')" ]; then
    log_dirs=$own
fi

for volume in $others; do
    is_volume "$volume" || continue
    if [ -z "$log_dirs" ]; then
        log_dirs=$(choose "$volume")
        [ -z "$log_dirs" ] || export KAFKA_LOG_DIRS="$log_dirs"
    fi

    case ,$log_dirs in
    *,"$volume"*) ;;
    *) warn "the volume at $volume is not used: records go to ${log_dirs:-$own}. Mount a volume there that user $(id -u) may write to." ;;
    esac
    if has_foreign_data "$volume"; then
        warn "the volume at $volume has another broker's topics, which are kept but not served: copy them with \`ottla mirror\`."
    fi
done
