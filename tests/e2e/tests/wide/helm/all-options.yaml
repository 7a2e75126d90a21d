# A value for every option of the chart.
replicas: 4
voters: 3
image: {repository: registry.example.test/ottla, tag: "1", pullPolicy: Always, pullSecrets: [registry]}
config:
  message.max.bytes: 10485760
  auto.create.topics.enable: false
  log.retention.hours: ${env:RETENTION_HOURS}
  super.users: User:operator
extraEnv: [{name: RETENTION_HOURS, value: "72"}]
persistence: {size: 500Gi, storageClass: ssd}
resources: {limits: {memory: 2Gi}}
tls: {existingSecret: tls}
sasl: {existingSecret: passwords}
external:
  addresses: ["node-0.example.test:9095", "node-1.example.test:9095", "node-2.example.test:9095", "node-3.example.test:9095"]
  serviceType: LoadBalancer
  annotations: {example.test/hostname: "node-{id}.example.test"}
  allowUnauthenticated: false
console:
  enabled: true
  allowUnauthenticated: false
  oidc:
    issuerUrl: "https://localhost:1"
    clientId: ottla
    existingSecret: passwords
    allowedUsers: [ann, bob]
    allowedDomains: [example.com]
    allowedGroups: [ops]
    groupsClaim: roles
    linkedUsers: [operator]
    assumeEmailVerified: true
registry: {enabled: true, allowUnencrypted: false}
redis: {enabled: true, allowUnencrypted: false}
backup: {bucket: "", existingSecret: passwords}
serviceAccountName: default
extraVolumes: [{name: extra, configMap: {name: ottla}}]
extraVolumeMounts: [{name: extra, mountPath: /extra, readOnly: true}]
serviceMonitor: {enabled: true, interval: 10s, labels: {release: prometheus}}
topologySpread: {zone: DoNotSchedule, host: DoNotSchedule}
minReadySeconds: 5
terminationGracePeriodSeconds: 60
clusterDomain: cluster.local
fullnameOverride: ottla
podAnnotations: {example.test/owner: platform}
podLabels: {team: platform}
nodeSelector: {kubernetes.io/os: linux}
tolerations: [{key: dedicated, operator: Exists}]
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms: [{matchExpressions: [{key: spot, operator: DoesNotExist}]}]
priorityClassName: brokers
podSecurityContext: {runAsUser: 4711, runAsGroup: 4712, fsGroup: 4713}
securityContext: {runAsNonRoot: true}
