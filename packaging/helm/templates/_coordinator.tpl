{{/* The keys of zoo.cfg, as ZOO_CFG_EXTRA has them: separated by spaces. It takes the root. */}}
{{- define "understudy.coordinatorSettings" -}}
{{- $values := .Values.coordinators }}
{{- $config := dict "quorumListenOnAllIPs" true "understudy.http.address" ":9404" "maxSessionTimeout" 60000 }}
{{- /* With these two, the number of coordinators can change. */}}
{{- $_ := merge $config (dict "standaloneEnabled" "false" "reconfigEnabled" true) }}
{{- /* New pods must not begin an empty ensemble while those with the data are down. */}}
{{- $_ = set $config "understudy.first.start.awaits.all" true }}
{{- /* It lets every client reconfig. Without Secrets, the port of the members is as open to the same pods. */}}
{{- if and $values.private (not $values.secrets) }}
{{- $_ = set $config "skipACL" "yes" }}
{{- end }}
{{- if $values.tls }}
{{- $_ = merge $config (dict "secureClientPort" 2181 "sslQuorum" true) }}
{{- end }}
{{- include "understudy.checkFolders" (list $values "dataDir" "ZOO_DATA_DIR" "/data") }}
{{- include "understudy.checkFolders" (list $values "dataLogDir" "ZOO_DATA_LOG_DIR" "/data") }}
{{- range ($values.container).env }}
{{- if eq .name "ZOO_CFG_EXTRA" }}
{{- fail "ZOO_CFG_EXTRA would replace the chart's own keys: move its keys to coordinators.config" }}
{{- end }}
{{- end }}
{{- range $key, $value := mergeOverwrite $config ($values.config | default dict) }}
{{- printf "%s=%s " $key (include "understudy.property" $value | replace " " "\\u0020") }}
{{- end }}
{{- end }}

{{/* The server.N lines, separated by spaces. It takes the root. */}}
{{- define "understudy.members" -}}
{{- range $i := until (int .Values.coordinators.replicas) -}}
{{ if $i }} {{ end }}server.{{ add1 $i }}={{ include "understudy.coordinator" (list $ (add1 $i)) }}:2888:3888{{ if not $.Values.coordinators.tls }};2181{{ end }}
{{- end -}}
{{- end }}

{{- define "understudy.coordinatorContainer" -}}
{{ include "understudy.server" . }}
command: [understudy, container, zookeeper]
env:
  - name: ZOO_MY_ID
    valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
  - name: ZOO_SERVERS
    value: {{ include "understudy.members" .root }}
  - {name: ZOO_TICK_TIME, value: "500"} # so that short sessions are possible
  - {name: ZOO_INIT_LIMIT, value: "60"}
  - {name: ZOO_SYNC_LIMIT, value: "10"}
  - {name: ZOO_DATA_LOG_DIR, value: /data}
  - {name: UNDERSTUDY_OWN_VOLUME, value: /data} # dataDir must name the znodes on it
  - name: ZOO_CFG_EXTRA
    value: {{ include "understudy.coordinatorSettings" .root | trim | quote }}
ports:
  - {name: client, containerPort: 2181}
  - {name: quorum, containerPort: 2888}
  - {name: http, containerPort: 9404}
volumeMounts:
  - {name: data, mountPath: /data}
  {{- if .values.secrets }}
  - {name: security, mountPath: /mnt/shared/config, readOnly: true}
  {{- end }}
{{- end }}

{{- define "understudy.coordinatorPod" -}}
{{ include "understudy.serverPod" . }}
containers:
  - {{- include "understudy.merge" (list (include "understudy.coordinatorContainer" .) (.values.container | default dict)) | nindent 4 }}
{{- with .values.secrets }}
volumes: {{- include "understudy.secrets" . | nindent 2 }}
{{- end }}
{{- end }}
