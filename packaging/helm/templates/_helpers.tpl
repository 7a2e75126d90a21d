{{/* The prefix of all names. It leaves room for the suffixes of the chart and of the StatefulSet controller. */}}
{{- define "ottla.name" -}}
{{- $name := ternary .Release.Name (printf "%s-ottla" .Release.Name) (contains "ottla" .Release.Name) -}}
{{- .Values.fullnameOverride | default $name | trunc 48 | trimSuffix "-" -}}
{{- end }}

{{/* The DNS domain in which each pod has its name. */}}
{{- define "ottla.domain" -}}
{{ include "ottla.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The security protocol of all listeners. */}}
{{- define "ottla.protocol" -}}
{{ if .Values.sasl.existingSecret }}SASL_{{ end }}{{ if .Values.tls.existingSecret }}SSL{{ else }}PLAINTEXT{{ end }}
{{- end }}

{{- define "ottla.selectorLabels" -}}
app.kubernetes.io/name: ottla
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "ottla.labels" -}}
{{ include "ottla.selectorLabels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}

{{/* Rejects the values that the schema cannot. */}}
{{- define "ottla.validate" -}}
{{- $replicas := int .Values.replicas }}
{{- $voters := int .Values.voters }}
{{- if lt $replicas $voters }}
  {{- fail (printf "replicas (%d) must be at least voters (%d)" $replicas $voters) }}
{{- end }}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "ottla.name" .) }}
{{- $installedVoters := dig "metadata" "annotations" "ottla/voters" $voters $installed | int }}
{{- if ne $voters $installedVoters }}
  {{- fail (printf "voters cannot change after installation: set it to %d" $installedVoters) }}
{{- end }}
{{- $protocol := include "ottla.protocol" . }}
{{- $installedProtocol := dig "metadata" "annotations" "ottla/protocol" $protocol $installed }}
{{- if ne $protocol $installedProtocol }}
  {{- fail (printf "the nodes use %s, and a rolling update to %s would stall: uninstall first, which keeps the data" $installedProtocol $protocol) }}
{{- end }}
{{- with .Values.external.addresses }}
  {{- if lt (len .) $replicas }}
    {{- fail (printf "external.addresses needs an address for each of the %d replicas" $replicas) }}
  {{- end }}
  {{- if not (or $.Values.sasl.existingSecret $.Values.external.allowUnauthenticated) }}
    {{- fail "external.addresses would give anybody full access: set sasl.existingSecret, or external.allowUnauthenticated" }}
  {{- end }}
{{- end }}
{{- if and (.Values.console).enabled (ne $protocol "SASL_SSL") (not (.Values.console).allowUnauthenticated) }}
  {{- fail "the console's login needs TLS and SASL: set tls.existingSecret and sasl.existingSecret, or console.allowUnauthenticated" }}
{{- end }}
{{- if and ((.Values.console).oidc).issuerUrl (not (and .Values.console.enabled (eq $protocol "SASL_SSL") .Values.console.oidc.clientId)) }}
  {{- fail "console.oidc needs its clientId, console.enabled, tls.existingSecret and sasl.existingSecret" }}
{{- end }}
{{- if and (.Values.registry).enabled (has $protocol (list "SSL" "SASL_PLAINTEXT")) (not (.Values.registry).allowUnencrypted) }}
  {{- fail "the registry's HTTPS needs TLS and SASL: set tls.existingSecret and sasl.existingSecret, or registry.allowUnencrypted" }}
{{- end }}
{{- if and (.Values.redis).enabled (eq $protocol "SASL_PLAINTEXT") (not (.Values.redis).allowUnencrypted) }}
  {{- fail "Redis clients would send their passwords unencrypted: set tls.existingSecret, or redis.allowUnencrypted" }}
{{- end }}
{{- $listeners := list "listeners" "advertised.listeners" "admin.listeners" "listener.security.protocol.map" }}
{{- $names := list "controller.listener.names" "inter.broker.listener.name" }}
{{- $registry := list "registry.listeners" "registry.access" "registry.listener.name" }}
{{- range concat $listeners $names $registry (list "node.id" "process.roles" "controller.quorum.voters" "log.dirs" "config.providers" "console.access") }}
  {{- if hasKey $.Values.config . }}
    {{- fail (printf "config must not contain %s, which the chart sets" .) }}
  {{- end }}
{{- end }}
{{- end }}
