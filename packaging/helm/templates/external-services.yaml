{{- range $id, $address := .Values.external.addresses }}
{{- if lt $id (int $.Values.replicas) }}
{{- $pod := printf "%s-%d" (include "ottla.name" $) $id }}
{{- $port := splitList ":" $address | last }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $pod }}-external
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "ottla.labels" $ | nindent 4 }}
  {{- with $.Values.external.annotations }}
  annotations:
    {{- range $name, $value := . }}
    {{ $name }}: {{ replace "{id}" (toString $id) $value | quote }}
    {{- end }}
  {{- end }}
spec:
  type: {{ $.Values.external.serviceType }}
  # A node can be the leader of some partitions while its other replicas are still catching up.
  publishNotReadyAddresses: true
  selector:
    {{- include "ottla.selectorLabels" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $pod }}
  ports:
    - name: tcp-external
      port: {{ $port }}
      targetPort: external
      {{- if eq $.Values.external.serviceType "NodePort" }}
      nodePort: {{ $port }}
      {{- end }}
{{- end }}
{{- end }}
