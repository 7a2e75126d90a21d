# The number of nodes. A node's id is the ordinal of its pod. Decommission a node before you lower this.
replicas: 3

# The number of controllers: 1, 3 or 5. The nodes with the lowest ids have this role, and the others are brokers only.
# Fixed at installation.
voters: 3

image:
  repository: ottla
  # Defaults to the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of Secrets for the registry.
  pullSecrets: []

# Broker settings under Kafka's names, such as `log.retention.hours: 72`. A change restarts the nodes one by one.
config: {}

# Additional environment variables, such as `{name: OTTLA_LOG_FORMAT, value: json}`. `config` can refer to one as ${env:NAME}.
extraEnv: []

# Additional volumes of each pod and their mounts, as in a pod's spec: for example a Secret with the credentials of a mirror's source.
extraVolumes: []
extraVolumeMounts: []

# The volume of each node. Its claim outlives the release. `helm upgrade` cannot change these: see docs/operating/kubernetes.md.
persistence:
  size: 10Gi
  # Defaults to the cluster's default class.
  storageClass: ""

resources:
  requests:
    cpu: 250m
    memory: 1Gi

tls:
  # Turns on TLS for all listeners. The Secret has tls.crt, tls.key and ca.crt, as cert-manager writes them. The certificate must cover
  # *.NAME-nodes.NAMESPACE.svc.CLUSTER_DOMAIN, the DNS names of the Service NAME, and the external hosts. For NAME, see fullnameOverride.
  existingSecret: ""

sasl:
  # Turns on SCRAM for all listeners, and ACLs. The Secret has admin-password for the super user `admin`, and node-password with which the
  # nodes authenticate to each other. Neither may contain a quote, a backslash or a line break.
  existingSecret: ""

# Access from outside of Kubernetes. Clients connect to each broker directly, so each gets a Service of its own.
external:
  # The HOST:PORT that each node advertises, in the order of the node ids. PORT is also the port, or the node port, of its Service.
  addresses: []
  # LoadBalancer, NodePort, or ClusterIP behind a proxy of your own.
  serviceType: LoadBalancer
  # Annotations of these Services. {id} in a value stands for the node id.
  annotations: {}
  # Permits external addresses without SASL.
  allowUnauthenticated: false

# The web console and the HTTP API, on port 9644 of each pod. Other console.* settings, such as console.hosts, go in `config`.
console:
  # With both tls and sasl, users log in over HTTPS.
  enabled: false
  # Permits the console without them. It then has no login.
  allowUnauthenticated: false
  # Single sign-on with OpenID Connect. Its other settings, such as console.oidc.user.claim, go in `config`.
  oidc:
    issuerUrl: ""
    clientId: ""
    # A Secret with the key client-secret. A public client has none.
    existingSecret: ""
    # Accounts that may log in although no ACL names them: by name, by the domain of a verified email address, or by group.
    allowedUsers: []
    allowedDomains: []
    allowedGroups: []
    # The claim with the groups, if it is not `groups`.
    groupsClaim: ""
    # Super users and users with a password as whom the provider's account of the same name may log in.
    linkedUsers: []
    # Counts an email address as verified unless the provider says that it is not.
    assumeEmailVerified: false

# The schema registry, on port 8081 of each pod and of the clients' Service. Further names for it go in `config`, as registry.hosts.
registry:
  # With both tls and sasl, serializers log in over HTTPS. With neither, it is as open as the brokers.
  enabled: false
  # Permits it with only one of them. It then serves plain HTTP, and with sasl the passwords travel unencrypted.
  allowUnencrypted: false

# Redis Streams, on port 6379 of each pod and of the clients' Service. It has TLS and a login if the brokers have.
redis:
  enabled: false
  # Permits it with sasl and without tls. AUTH then sends passwords unencrypted.
  allowUnencrypted: false

# The continuous backup. Its other settings, such as bucket.endpoint, go in `config`.
backup:
  # Such as s3://logs/prod.
  bucket: ""
  # Has a new installation restore the bucket's newest point. Pods are not ready until then. It has no effect on existing volumes.
  restore: false
  # A Secret whose keys are the store's variables, such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
  existingSecret: ""

# An existing ServiceAccount of the pods, for example one that may write to the bucket.
serviceAccountName: ""

# Needs the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 30s
  # The labels by which your Prometheus selects ServiceMonitors.
  labels: {}

# The pods are spread over zones and machines. ScheduleAnyway prefers that, and DoNotSchedule requires it.
topologySpread:
  zone: ScheduleAnyway
  host: ScheduleAnyway

# The pause after each pod of a rolling update. A new pod has a new IP address, so this must cover the TTL of the cluster's DNS.
minReadySeconds: 30

# A node usually stops within seconds, but waits up to a minute and a half for slow disks.
terminationGracePeriodSeconds: 120

clusterDomain: cluster.local

# The prefix of all object names (NAME above). Defaults to RELEASE-ottla, or to the release name if that contains "ottla".
fullnameOverride: ""

podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""

# Both contexts meet the `restricted` Pod Security Standard.
# If the platform assigns ids, set runAsUser, runAsGroup and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  # Otherwise, each start would change the owner of every segment.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault

securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
