{{- /* What the container "locate" of a broker may read. */}}
{{- if include "understudy.locates" . }}
{{- $marks := include "understudy.marks" (dict "root" $ "role" "broker") }}
{{- $account := printf "%s-broker" .Release.Name }}
{{- $external := .Values.external | default dict }}
{{- $grants := list }}
{{- if $external.type }}
{{- $grants = append $grants (dict "kind" "Role" "name" $account "resource" "services") }}
{{- end }}
{{- if or (.Values.zones).enabled (and (eq ($external.type | default "") "NodePort") (not $external.host)) }}
{{- $grants = append $grants (dict "kind" "ClusterRole" "name" (printf "%s:%s" .Release.Namespace $account) "resource" "nodes") }}
{{- end }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $account }}
  {{- $marks | nindent 2 }}
{{- range $grants }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ .kind }}
metadata:
  name: {{ .name | quote }}
  {{- $marks | nindent 2 }}
rules:
  - {apiGroups: [""], resources: [{{ .resource }}], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ .kind }}Binding
metadata:
  name: {{ .name | quote }}
  {{- $marks | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: {{ .kind }}, name: {{ .name | quote }}}
subjects:
  - kind: ServiceAccount
    name: {{ ($.Values.brokers.pod).serviceAccountName | default $account }}
    namespace: {{ $.Release.Namespace | quote }}
{{- end }}
{{- end }}
