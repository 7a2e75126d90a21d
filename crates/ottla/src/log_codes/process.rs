//! The codes of the process and its configuration.

use super::Explanation;

pub(super) const CODES: &[Explanation] = &[
    Explanation {
        code: "node-failed",
        meaning: "The node could not start or continue, and exited with 1. In a text log, this is the last line, which \
                  begins with `ottla:`.",
        remedy: "Fix the cause that the message names, and start the node again.",
        page: None,
    },
    Explanation {
        code: "panic",
        meaning: "The node hit a bug, and exited with 101. In a text log, this is the line with `panicked at`.",
        remedy: "Restart the node, which recovers as after a crash. Please report the line.",
        page: None,
    },
    Explanation {
        code: "internal-error",
        meaning: "The node hit a bug while it encoded a response. It closed only that connection.",
        remedy: "Please report the line, with the client's name and version.",
        page: None,
    },
    Explanation {
        code: "config-warning",
        meaning: "A setting has no effect, or one that is rarely intended.",
        remedy: "Correct or remove the setting that the message names. `ottla config check server.properties` shows a \
                 node's warnings without starting it.",
        page: None,
    },
    Explanation {
        code: "config-overridden",
        meaning: "A dynamic config overrides a value in the node's own configuration. This is expected during a rolling restart \
                  that changes a cluster-wide setting.",
        remedy: "To use the node's value, run `ottla config alter --broker ID --delete NAME`. If it was set for all \
                 brokers, pass `--cluster` instead of `--broker ID`.",
        page: None,
    },
    Explanation {
        code: "defaults-differ",
        meaning: "A retention or cleanup default differs between brokers, or was removed. The value that deletes the \
                  least applies, so disks may grow. This is expected during a rolling restart that changes it.",
        remedy: "Set it for all brokers with `ottla config alter --cluster --set NAME=VALUE`.",
        page: Some("operating/deletion.md#defaults-that-differ"),
    },
    Explanation {
        code: "deletion-paused",
        meaning: "Deletion is paused, as after a restore, so disks grow.",
        remedy: "Check what would be deleted with `ottla cluster resume-deletion --dry-run`. Correct outdated topic \
                 configs, and then run it without `--dry-run`.",
        page: Some("operating/deletion.md#paused-deletion"),
    },
    Explanation {
        code: "topic-config-invalid",
        meaning: "A topic has a config that this node does not understand. A newer release has set it, and this node \
                  uses the default instead.",
        remedy: "Upgrade the node to the release of the others.",
        page: None,
    },
    Explanation {
        code: "admin-listener-unavailable",
        meaning: "The admin listener could not start, usually because port 9644 is in use. The node runs without the \
                  console, /metrics, /healthz and /readyz.",
        remedy: "Set `admin.listeners` to a free address. The console then also needs `console.access`.",
        page: None,
    },
    Explanation {
        code: "console-unavailable",
        meaning: "The console's thread could not start. The next request retries.",
        remedy: "Raise the process's limits on threads and open files.",
        page: None,
    },
    Explanation {
        code: "memory-limit",
        meaning: "The container has less than 64 MiB of memory. The node may be killed under load.",
        remedy: "Raise the container's memory limit.",
        page: None,
    },
    Explanation {
        code: "open-files-limit",
        meaning: "The limit on open files is below 4,096, or has been reached. Reaching it delays writes with \
                  `acks=all`.",
        remedy: "Raise the limit (`ulimit -n`, or `LimitNOFILE` in systemd), and restart the node.",
        page: None,
    },
    Explanation {
        code: "thread-limit",
        meaning: "The system's limit on threads has been reached. The node continues with the threads that it has.",
        remedy: "Raise the limit (`ulimit -u`, `TasksMax` in systemd, or the container's `pids` limit).",
        page: None,
    },
    Explanation {
        code: "virtual-memory-limit",
        meaning: "Virtual memory is limited, so a malformed request can crash the node. The limit comes from `ulimit \
                  -v` or `vm.overcommit_memory=2`.",
        remedy: "Remove that limit, and limit memory with a cgroup instead.",
        page: None,
    },
    Explanation {
        code: "systemd-notify-failed",
        meaning: "The node could not notify systemd that it is ready.",
        remedy: "Check that the unit's sandbox lets it write to the socket in `NOTIFY_SOCKET`.",
        page: None,
    },
    Explanation {
        code: "clock-skew",
        meaning: "This broker's clock is more than a minute from those of most others. It suspends time-based \
                  retention and compaction, so its disks grow.",
        remedy: "Synchronize the clocks with NTP. `ottla cluster describe` compares them.",
        page: Some("operating/deletion.md#clock-skew"),
    },
    Explanation {
        code: "clock-jump",
        meaning: "The clock has jumped ahead, or the node was down for more than three days. Retention ignores that \
                  time for another `counts_in_seconds`.",
        remedy: "If the clock is wrong, correct it before then, or records are deleted early. If it is right, `ottla \
                 cluster resume-deletion` ends the wait.",
        page: Some("operating/deletion.md#clock-jumps"),
    },
];
