{{- $metrics := .Values.metrics | default dict }}
{{- range $name := list "broker" "coordinator" }}
{{- $role := dict "root" $ "role" $name }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $.Release.Name }}-{{ $name }}-metrics
  {{- include "understudy.marks" (dict "root" $ "role" $name "labels" (dict "understudy/metrics" "true") "annotations" $metrics.annotations) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "understudy.selector" $role | nindent 4 }}
  ports:
    - {name: metrics, port: 9404, targetPort: http}
{{- if ($metrics.serviceMonitor).enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $.Release.Name }}-{{ $name }}
  {{- include "understudy.marks" (dict "root" $ "role" $name "labels" $metrics.serviceMonitor.labels) | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "understudy.selector" $role | nindent 6 }}
      understudy/metrics: "true"
  endpoints:
    - port: metrics
      interval: {{ $metrics.serviceMonitor.interval | default "30s" }}
{{- end }}
{{- end }}
