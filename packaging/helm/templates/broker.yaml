{{- $role := dict "root" $ "role" "broker" "values" .Values.brokers }}
{{- if gt (len .Release.Name) 40 }}
{{- fail "the names of pods and Services would be too long: give the release a name of at most 40 characters" }}
{{- end }}
{{- if contains ":" (base .Values.image.repository) }}
{{- fail "image.repository has a tag or digest: move the text after its last colon to image.tag" }}
{{- end }}
{{- range $name, $protocol := dict "security.protocol" .Values.security.protocol "external.protocol" (.Values.external).protocol }}
{{- if and $protocol (ne $protocol "PLAINTEXT") (not $.Values.security.secrets) }}
{{- fail (printf "%s=%s needs security.secrets: Secrets with a server.properties and the files that it names" $name $protocol) }}
{{- end }}
{{- end }}
{{- if ne (.Values.service.type | default "ClusterIP") "ClusterIP" }}
{{- fail (printf "clients outside need an address for each broker: set external.type=%s, and service.type=ClusterIP" .Values.service.type) }}
{{- end }}
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  {{- include "understudy.marks" (dict "root" $ "role" "broker" "annotations" .Values.service.annotations) | nindent 2 }}
spec:
  type: ClusterIP
  selector: {{- include "understudy.selector" $role | nindent 4 }}
  ports:
    - {name: kafka, port: {{ .Values.service.port }}, targetPort: kafka}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-broker
  {{- include "understudy.marks" $role | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # a broker that is not ready still serves its partitions
  selector: {{- include "understudy.selector" $role | nindent 4 }}
  ports:
    - {name: kafka, port: 9092}
---
{{ include "understudy.servers" (dict "root" $ "role" "broker" "values" .Values.brokers "spec" (include "understudy.brokerPod" $role)) }}
