//! The codes of clients and security.

use super::Explanation;

pub(super) const CODES: &[Explanation] = &[
    Explanation {
        code: "client-rejected",
        meaning: "The node closed a client's connection, or denied its request. Each reason is logged at most once a \
                  minute, and `suppressed` counts the other clients.",
        remedy: "Find the application by `client` and `client_id`, and correct what the message names.",
        page: Some("operating/troubleshooting.md#a-client-is-rejected"),
    },
    Explanation {
        code: "accept-failed",
        meaning: "A listener could not accept a connection, and retries after a pause. The process has usually run out \
                  of file descriptors.",
        remedy: "Raise the limit on open files (`ulimit -n`), and restart the node.",
        page: None,
    },
    Explanation {
        code: "response-too-large",
        meaning: "A response would have exceeded 2 GiB.",
        remedy: "Make the client request fewer topics, groups or partitions at a time.",
        page: None,
    },
    Explanation {
        code: "insecure-config",
        meaning: "A listener may admit clients that you did not intend. For example, the console lacks the login that \
                  the client listeners require.",
        remedy: "Change the settings that the message names.",
        page: Some("operating/security.md"),
    },
    Explanation {
        code: "oidc-provider-failed",
        meaning: "A login to the console failed at the OpenID Connect provider. It did not respond, or not as expected. \
                  Passwords still work.",
        remedy: "Check that the node reaches `console.oidc.issuer.url`, and the client's id and secret at the provider.",
        page: Some("operating/single-sign-on.md"),
    },
    Explanation {
        code: "acls-not-enforced",
        meaning: "The cluster has ACLs, but this node allows all requests.",
        remedy: "Set `authorizer.class.name` as on the other nodes, and restart this one.",
        page: Some("operating/acls.md"),
    },
    Explanation {
        code: "no-super-users",
        meaning: "There are no ACLs and no super users, so every request is denied.",
        remedy: "Set `super.users=User:admin`, and restart the node.",
        page: Some("operating/acls.md"),
    },
    Explanation {
        code: "acl-host-invalid",
        meaning: "An ACL matches no client, because host names are never resolved.",
        remedy: "Remove it with `ottla acl delete`, and add it again with an IP address, a CIDR range or `*`.",
        page: None,
    },
    Explanation {
        code: "sasl-no-users",
        meaning: "No client can log in, because a listener's SASL mechanisms have no users.",
        remedy: "Create the first SCRAM user with `sasl.scram.initial.users`.",
        page: Some("operating/security.md"),
    },
    Explanation {
        code: "jwks-fetch-failed",
        meaning: "The node could not fetch the identity provider's keys, and retries. Meanwhile it accepts only tokens \
                  that are signed with the keys that it has.",
        remedy: "Check that it can reach `sasl.oauthbearer.jwks.endpoint.url`, and trusts that server's certificate. \
                 After status 401 or 403, set `sasl.oauthbearer.jwks.endpoint.token.location`.",
        page: Some("operating/sasl.md"),
    },
    Explanation {
        code: "certificate-expiring",
        meaning: "A certificate expires within 30 days, or has expired.",
        remedy: "Replace the file; no restart is needed. `ottla secure renew` does that for certificates from `ottla \
                 secure init`.",
        page: Some("operating/tls.md"),
    },
    Explanation {
        code: "tls-reload-failed",
        meaning: "Changed TLS files were not loaded, so the previous ones stay in use. They are unreadable, do not \
                  match, or would disconnect this node from the others.",
        remedy: "Fix the files before the next restart. The node reloads them by itself.",
        page: Some("operating/tls.md"),
    },
    Explanation {
        code: "audit-log-write-failed",
        meaning: "The audit log's directory or topic cannot be written. The node buffers entries and retries; \
                  `ottla_audit_lines_lost_total` counts those that it drops.",
        remedy: "Fix the cause in `error`.",
        page: None,
    },
    Explanation {
        code: "audit-log-incomplete",
        meaning: "The node shut down before it had written its last audit entries.",
        remedy: "Check the disk of `audit.log.dir`, or the topic in `audit.log.topic`.",
        page: None,
    },
];
