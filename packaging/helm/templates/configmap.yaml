apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "ottla.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
data:
  {{- include "ottla.files" . | nindent 2 }}
