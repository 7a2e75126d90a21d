{{/* The files in /etc/ottla. None depends on `replicas`, so scaling restarts no node unless `external.addresses` changes too. */}}

{{- define "ottla.start.sh" -}}
# Derives the node's identity from the name of its pod, and starts the node.
set -eu
id=${POD_NAME##*-}
host=$POD_NAME.{{ include "ottla.domain" . }}
# The listeners bind to all addresses unless LISTEN_HOST names one.
bind=${LISTEN_HOST:-}

roles=broker
listeners=CLIENTS://$bind:9092,BROKERS://$bind:9094
advertised=CLIENTS://$host:9092,BROKERS://$host:9094
if [ "$id" -lt {{ int .Values.voters }} ]; then
    roles=broker,controller
    listeners=$listeners,CONTROLLER://$bind:9093
    advertised=$advertised,CONTROLLER://$host:9093
fi
{{- if (.Values.redis).enabled }}
listeners=$listeners,REDIS://$bind:6379
{{- end }}
{{- with .Values.external.addresses }}
case $id in
{{- range $id, $address := . }}
    {{ $id }}) external={{ squote $address }} ;;
{{- end }}
    *) echo "external.addresses has no address for node $id" >&2; exit 1 ;;
esac
listeners=$listeners,EXTERNAL://$bind:9095
advertised=$advertised,EXTERNAL://$external
{{- end }}
{{- if not (hasKey .Values.config "broker.rack") }}
[ -z "$ZONE" ] || export KAFKA_BROKER_RACK="$ZONE"
{{- end }}

exec ottla start /etc/ottla/server.properties \
    --override "node.id=$id" \
    --override "process.roles=$roles" \
    --override "listeners=$listeners" \
    --override "advertised.listeners=$advertised" \
    {{- if (.Values.registry).enabled }}
    --override "registry.listeners=http://$bind:8081" \
    {{- end }}
    --override "admin.listeners=http://$bind:9644"
{{- end }}

{{- define "ottla.server.properties" -}}
{{- $protocol := include "ottla.protocol" . }}
{{- $config := .Values.config }}
{{- $voters := list }}
{{- range until (int .Values.voters) }}
  {{- $voters = append $voters (printf "%d@%s-%d.%s:9093" . (include "ottla.name" $) . (include "ottla.domain" $)) }}
{{- end -}}
controller.quorum.voters={{ join "," $voters }}
controller.listener.names=CONTROLLER
inter.broker.listener.name=BROKERS
listener.security.protocol.map=CLIENTS:{{ $protocol }},CONTROLLER:{{ $protocol }},BROKERS:{{ $protocol }},EXTERNAL:{{ $protocol }}
{{- if (.Values.redis).enabled }},REDIS:RESP{{ if .Values.tls.existingSecret }}_SSL{{ end }}{{ end }}
# A subdirectory, because the root of a volume may contain lost+found.
log.dirs=/var/lib/kafka/data/log
{{- with (.Values.backup).bucket }}
bucket.url={{ . }}
{{- end }}
{{- if (.Values.backup).restore }}
bucket.restore=true
{{- end }}
{{- if (.Values.backup).existingSecret }}
bucket.credentials.directory=/etc/ottla-bucket
{{- end }}
{{ include "ottla.providers" . }}
{{- if .Values.tls.existingSecret }}
ssl.certificate.location=/etc/kafka/secrets/tls.crt
ssl.key.location=/etc/kafka/secrets/tls.key
ssl.ca.location=/etc/kafka/secrets/ca.crt
{{- end }}
{{- if .Values.sasl.existingSecret }}
sasl.enabled.mechanisms=SCRAM-SHA-512,SCRAM-SHA-256
sasl.mechanism.controller.protocol=SCRAM-SHA-512
sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512
{{- range list "controller" "brokers" }}
listener.name.{{ . }}.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \
    username="node" password="${env:NODE_PASSWORD}";
{{- end }}
sasl.scram.initial.users=SCRAM-SHA-512=[name=admin,password="${env:ADMIN_PASSWORD}"]
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:admin;User:node{{ with get $config "super.users" }};{{ include "ottla.propertyValue" . }}{{ end }}
{{- $config = omit $config "super.users" }}
{{- end }}
{{- if (.Values.console).enabled }}
console.access={{ eq $protocol "SASL_SSL" | ternary "login" "open" }}
{{- end }}
{{- with ((.Values.console).oidc).issuerUrl }}
console.oidc.issuer.url={{ include "ottla.propertyValue" . }}
console.oidc.client.id={{ include "ottla.propertyValue" $.Values.console.oidc.clientId }}
{{- if $.Values.console.oidc.existingSecret }}
console.oidc.client.secret=${env:OIDC_CLIENT_SECRET}
{{- end }}
{{- $oidc := $.Values.console.oidc }}
{{- $lists := dict "allowed.users" $oidc.allowedUsers "allowed.domains" $oidc.allowedDomains "allowed.groups" $oidc.allowedGroups "linked.users" $oidc.linkedUsers }}
{{- range $name, $list := $lists }}
{{- with $list }}
console.oidc.{{ $name }}={{ include "ottla.propertyValue" (join "," .) }}
{{- end }}
{{- end }}
{{- with $oidc.groupsClaim }}
console.oidc.groups.claim={{ include "ottla.propertyValue" . }}
{{- end }}
{{- if $oidc.assumeEmailVerified }}
console.oidc.assume.email.verified=true
{{- end }}
{{- end }}
{{- if (.Values.registry).enabled }}
{{- if .Values.sasl.existingSecret }}
registry.access=login
registry.listener.name=CLIENTS
{{- else }}
registry.access=open
{{- end }}
{{- $service := include "ottla.name" . }}
{{- $inNamespace := printf "%s.%s" $service .Release.Namespace }}
registry.hosts={{ $service }},{{ $inNamespace }},{{ $inNamespace }}.svc,{{ $inNamespace }}.svc.{{ .Values.clusterDomain }}
{{- with get $config "registry.hosts" }},{{ include "ottla.propertyValue" . }}{{ end }}
{{- $config = omit $config "registry.hosts" }}
{{- end }}
{{- range $name, $value := $config }}
{{ $name }}={{ include "ottla.propertyValue" $value }}
{{- end }}
{{- end }}

{{- define "ottla.client.properties" -}}
# The command line in a pod connects with these settings.
bootstrap.servers=${env:POD_NAME}.{{ include "ottla.domain" . }}:9092
security.protocol={{ include "ottla.protocol" . }}
{{ include "ottla.providers" . }}
{{- if .Values.tls.existingSecret }}
ssl.ca.location=/etc/kafka/secrets/ca.crt
{{- end }}
{{- if .Values.sasl.existingSecret }}
sasl.mechanism=SCRAM-SHA-512
sasl.username=admin
sasl.password=${env:ADMIN_PASSWORD}
{{- end }}
{{- end }}

{{- define "ottla.providers" -}}
config.providers=env
config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
{{- end }}

{{/* A value in a properties file. Helm reads numbers as floats, and would print 1048576 as 1.048576e+06. */}}
{{- define "ottla.propertyValue" -}}
{{ if kindIs "string" . }}{{ replace "\\" "\\\\" . | replace "\n" "\\n" }}{{ else }}{{ toJson . }}{{ end }}
{{- end }}

{{- define "ottla.files" -}}
start.sh: |
  {{- include "ottla.start.sh" . | nindent 2 }}
server.properties: |
  {{- include "ottla.server.properties" . | nindent 2 }}
client.properties: |
  {{- include "ottla.client.properties" . | nindent 2 }}
{{- end }}
