{{/* The variables with the keys of server.properties. They take the root. */}}
{{- define "understudy.brokerSettings" -}}
{{- $protocol := .Values.security.protocol }}
{{- $copies := min 3 .Values.brokers.replicas }}
{{- $config := dict
  "advertised.listeners" (include "understudy.innerListener" .)
  "listeners" (printf "%s://:9092" $protocol)
  "security.inter.broker.protocol" $protocol
  "zookeeper.connect" (include "understudy.coordinators" .)
  "log.dirs" "/var/lib/kafka/data/logs"
  "default.replication.factor" $copies
  "min.insync.replicas" (include "understudy.minimum" .)
  "offsets.topic.replication.factor" $copies
  "transaction.state.log.replication.factor" $copies
  "transaction.state.log.min.isr" (ternary 2 1 (ge $copies 3))
  "understudy.http.address" ":9404"
}}
{{- if (.Values.external).type }}
{{- $_ := unset $config "advertised.listeners" }}{{/* the container "locate" finds them */}}
{{- $_ = set $config "listeners" (printf "%s://:9092,EXTERNAL://:9094" $protocol) }}
{{- $_ = set $config "listener.security.protocol.map" (printf "%s:%s,EXTERNAL:%s" $protocol $protocol (.Values.external.protocol | default $protocol)) }}
{{- end }}
{{- if .Values.coordinators.tls }}
{{- $_ := set $config "zookeeper.ssl.client.enable" true }}
{{- end }}
{{- $given := .Values.brokers.config | default dict }}
{{- if hasKey $given "inter.broker.listener.name" }}
{{- $_ := unset $config "security.inter.broker.protocol" }}
{{- end }}
{{- include "understudy.checkFolders" (list .Values.brokers "log.dirs" "KAFKA_LOG_DIRS" "/var/lib/kafka/data") }}
{{- if and (or (hasKey $given "broker.id") (hasKey $given "node.id")) (gt (int .Values.brokers.replicas) 1) }}
{{- fail "each broker has the number of its pod: remove broker.id and node.id from brokers.config" }}
{{- end }}
{{- range $key, $value := mergeOverwrite $config $given }}
- name: KAFKA_{{ $key | replace "_" "__" | replace "-" "___" | replace "." "_" | upper }}
  value: {{ include "understudy.property" $value | quote }}
{{- end }}
{{- if (.Values.external).type }}
- name: UNDERSTUDY_INNER_LISTENER # EXTERNAL gets its users, and must not admit more clients by mistake
  value: {{ $protocol }}
{{- end }}
{{- end }}

{{/* The chart's choice of min.insync.replicas. It takes the root. */}}
{{- define "understudy.minimum" -}}
{{ ternary 2 1 (ge (int .Values.brokers.replicas) 3) }}
{{- end }}

{{/* The min.insync.replicas of the values, if they have one. It takes the root. */}}
{{- define "understudy.givenMinimum" -}}
{{- $minimum := get (.Values.brokers.config | default dict) "min.insync.replicas" }}
{{- range (.Values.brokers.container).env }}
{{- if eq .name "KAFKA_MIN_INSYNC_REPLICAS" }}{{ $minimum = .value | default "unknown" }}{{ end }}
{{- end }}
{{- $minimum }}
{{- end }}

{{- define "understudy.innerListener" -}}
{{ .Values.security.protocol }}://$(POD_NAME).{{ .Release.Name }}-broker.{{ .Release.Namespace }}.svc:9092
{{- end }}

{{- define "understudy.brokerIdentity" -}}
- name: POD_NAME
  valueFrom: {fieldRef: {fieldPath: metadata.name}}
- name: KAFKA_BROKER_ID
  valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
{{- end }}

{{/* Not empty if a broker has to ask Kubernetes where it is. It takes the root. */}}
{{- define "understudy.locates" -}}
{{ if or (.Values.external).type (.Values.zones).enabled }}yes{{ end }}
{{- end }}

{{- define "understudy.brokerContainer" -}}
{{ include "understudy.server" . }}
command: [understudy, container, kafka]
env:
  {{- include "understudy.brokerIdentity" . | nindent 2 }}
  {{- include "understudy.brokerSettings" .root | nindent 2 }}
  - {name: UNDERSTUDY_OWN_VOLUME, value: /var/lib/kafka/data} # log.dirs must name all records on it
ports:
  - {name: kafka, containerPort: 9092}
  - {name: http, containerPort: 9404}
  {{- if (.root.Values.external).type }}
  - {name: external, containerPort: 9094}
  {{- end }}
volumeMounts:
  - {name: data, mountPath: /var/lib/kafka/data}
  {{- if .root.Values.security.secrets }}
  - {name: security, mountPath: /mnt/shared/config, readOnly: true}
  {{- end }}
  {{- if include "understudy.locates" .root }}
  - {name: location, mountPath: /mnt/location, readOnly: true}
  {{- end }}
{{- end }}

{{- define "understudy.brokerPod" -}}
{{- $values := .root.Values -}}
{{ include "understudy.serverPod" . }}
containers:
  - {{- include "understudy.merge" (list (include "understudy.brokerContainer" .) (.values.container | default dict)) | nindent 4 }}
{{- if include "understudy.locates" .root }}
initContainers:
  - name: locate
    {{- include "understudy.container" . | nindent 4 }}
    command:
      - understudy
      - container
      - locate
      - --node=$(NODE_NAME)
      {{- if ($values.zones).enabled }}
      - --rack-label={{ include "understudy.zoneLabel" .root }}
      {{- end }}
      {{- if ($values.external).type }}
      - --service=$(POD_NAME)-external
      - --listeners={{ include "understudy.innerListener" .root }}
      - {{ printf "--host=%s" ($values.external.host | default "" | replace "{id}" "$(KAFKA_BROKER_ID)") | quote }}
      {{- end }}
    env:
      {{- include "understudy.brokerIdentity" . | nindent 6 }}
      - name: NODE_NAME
        valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
      {{- if ($values.external).type }}
      - name: SERVICES # nothing reads it: a change restarts the brokers, which then advertise their new addresses
        value: {{ pick $values.external "type" "port" "nodePort" | toJson | quote }}
      {{- end }}
    volumeMounts:
      - {name: location, mountPath: /mnt/location}
      - {name: account, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
{{- end }}
{{- if or $values.security.secrets (include "understudy.locates" .root) }}
volumes:
  {{- with $values.security.secrets }}
  {{- include "understudy.secrets" . | nindent 2 }}
  {{- end }}
  {{- if include "understudy.locates" .root }}
  - {name: location, emptyDir: {}}
  - name: account # only for the container "locate"
    projected:
      sources:
        - serviceAccountToken: {path: token}
        - configMap: {name: kube-root-ca.crt}
        - downwardAPI: {items: [{path: namespace, fieldRef: {fieldPath: metadata.namespace}}]}
  {{- end }}
{{- end }}
{{- end }}
