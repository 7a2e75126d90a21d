# The number of nodes. A node's id is the ordinal of its pod. Decommission a node before you lower this.
replicas: 3

# The first so many nodes are the voters of the metadata quorum (1, 3 or 5), and the others are brokers only. Fixed at installation.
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

# Further variables of the container, such as `{name: OTTLA_LOG_FORMAT, value: json}`. `config` can refer to one as ${env:NAME}.
extraEnv: []

# The volume of each node. Its claim outlives the release. Fixed at installation.
persistence:
  size: 10Gi
  # Defaults to the cluster's default class.
  storageClass: ""

resources:
  requests:
    cpu: 250m
    memory: 1Gi

tls:
  # Turns on TLS for all listeners. The Secret has tls.crt, tls.key and ca.crt, as cert-manager writes them. The certificate covers
  # *.NAME-nodes.NAMESPACE.svc.CLUSTER_DOMAIN, the names under which clients reach the service NAME, and the external hosts.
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

# The pause between two nodes of a rolling update. A new pod has a new address, and DNS caches keep the old one for this long.
minReadySeconds: 30

# A node usually stops within seconds, but waits up to a minute and a half for slow disks.
terminationGracePeriodSeconds: 120

clusterDomain: cluster.local

# NAME, with which the names of all objects begin. Defaults to the release's name, followed by -ottla unless it contains that.
fullnameOverride: ""

podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""

# Both contexts meet the `restricted` Pod Security Standard. Where the platform assigns ids, set the three ids to null.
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
