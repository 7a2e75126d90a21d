# The bootstrap address of clients. It leads to the nodes that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "ottla.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
spec:
  selector:
    {{- include "ottla.selectorLabels" . | nindent 4 }}
  ports:
    - {name: tcp-clients, port: 9092, targetPort: clients}
    {{- if (.Values.redis).enabled }}
    - {name: tcp-redis, port: 6379, targetPort: redis}
    {{- end }}
    {{- if (.Values.registry).enabled }}
    - {name: tcp-registry, port: 8081, targetPort: registry}
    {{- end }}
---
# The DNS names of the pods. The voters must find each other before any of them is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "ottla.name" . }}-nodes
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
    app.kubernetes.io/component: nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "ottla.selectorLabels" . | nindent 4 }}
  ports:
    - {name: tcp-clients, port: 9092, targetPort: clients}
    - {name: tcp-controller, port: 9093, targetPort: controller}
    - {name: tcp-brokers, port: 9094, targetPort: brokers}
    - {name: http-admin, port: 9644, targetPort: admin}
