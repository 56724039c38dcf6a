{{- /*
A StatefulSet deletes its last pods without asking. Before that, this Job makes sure that the brokers among
them have no replicas, and takes the coordinators out of the ensemble. It logs in as a broker does. It also
stops an upgrade with settings that brokers refuse, or with which they would not reach those that run.
*/}}
{{- define "understudy.shrinkContainer" -}}
{{- $values := .root.Values -}}
name: shrink
{{ include "understudy.container" . }}
command:
  - understudy
  - container
  - shrink
  - --brokers={{ $values.brokers.replicas }}
  {{- if not (include "understudy.givenMinimum" .root) }}
  - --minimum={{ include "understudy.minimum" .root }}
  {{- end }}
  {{- /* The brokers may use another ensemble, whose members must stay. */}}
  {{- $connect := get ($values.brokers.config | default dict) "zookeeper.connect" | default (include "understudy.coordinators" .root) }}
  {{- range ($values.brokers.container).env }}
  {{- if eq .name "KAFKA_ZOOKEEPER_CONNECT" }}{{ $connect = .value | default "" }}{{ end }}
  {{- end }}
  {{- if regexMatch (printf `(^|[ ,.])%s-coordinator(\.%s(\.[^:,/]*)?)?([:,/]|$)` .root.Release.Name .root.Release.Namespace) $connect }}
  - --coordinators={{ $values.coordinators.replicas }}
  {{- if or $values.coordinators.secrets $values.coordinators.private }}
  {{- range include "understudy.members" .root | splitList " " }}
  - --member={{ . }}
  {{- end }}
  {{- end }}
  {{- end }}
  - --leaving={{ .root.Release.Name }}-broker-{{ add1 $values.brokers.replicas }}.{{ .root.Release.Name }}-broker
  - --leaving={{ include "understudy.coordinator" (list .root (add1 $values.coordinators.replicas)) }}
env:
  - {name: POD_NAME, value: shrink}
  - {name: KAFKA_BROKER_ID, value: "0"}
  {{- range list "brokers" "minimum" }}
  - name: UNDERSTUDY_INSTALLED_{{ upper . }}
    valueFrom: {configMapKeyRef: {name: {{ $.root.Release.Name }}-installed, key: {{ . }}, optional: true}}
  {{- end }}
  {{- include "understudy.brokerSettings" .root | nindent 2 }}
{{- if $values.security.secrets }}
volumeMounts:
  - {name: security, mountPath: /mnt/shared/config, readOnly: true}
{{- end }}
{{- end }}

{{- define "understudy.shrinkPod" -}}
{{- /* The volume for data is the broker's own. */}}
{{- $given := pick (.root.Values.brokers.container | default dict) "env" "envFrom" "securityContext" }}
{{- range (.root.Values.brokers.container).volumeMounts }}
{{- if ne .name "data" }}{{ $_ := set $given "volumeMounts" (append ($given.volumeMounts | default list) .) }}{{ end }}
{{- end -}}
{{ include "understudy.pod" . }}
restartPolicy: Never
containers:
  - {{- include "understudy.merge" (list (include "understudy.shrinkContainer" .) $given) | nindent 4 }}
{{- with .root.Values.security.secrets }}
volumes: {{- include "understudy.secrets" . | nindent 2 }}
{{- end }}
{{- end }}

{{- $role := dict "root" $ "role" "shrink" "values" .Values.coordinators }}
{{- $hook := dict "helm.sh/hook" "pre-upgrade,pre-rollback" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" "helm.sh/hook-output-log-policy" "hook-failed" }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-shrink
  {{- include "understudy.marks" (dict "root" $ "role" "shrink" "annotations" $hook) | nindent 2 }}
spec:
  backoffLimit: 0
  template:
    metadata: {{- include "understudy.marks" $role | nindent 6 }}
    {{- $given := pick (.Values.brokers.pod | default dict) "dnsConfig" "imagePullSecrets" "nodeSelector" "securityContext" "tolerations" "volumes" }}
    spec: {{- include "understudy.merge" (list (include "understudy.shrinkPod" $role) $given) | nindent 6 }}
---
{{- /* The Job runs before an upgrade or rollback changes this, and so reads the values of the revision that runs. */}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-installed
  {{- include "understudy.marks" $role | nindent 2 }}
data:
  brokers: {{ .Values.brokers.replicas | quote }}
  minimum: {{ include "understudy.givenMinimum" . | default (include "understudy.minimum" .) | quote }}
