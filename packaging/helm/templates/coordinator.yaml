{{- $role := dict "root" $ "role" "coordinator" "values" .Values.coordinators }}
{{- if and .Values.coordinators.tls (not (and .Values.coordinators.secrets .Values.security.secrets)) }}
{{- fail "coordinators.tls needs coordinators.secrets and security.secrets, with the keys of the coordinators and of the brokers" }}
{{- end }}
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-coordinator
  {{- include "understudy.marks" $role | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # the coordinators have to find each other before they are ready
  selector: {{- include "understudy.selector" $role | nindent 4 }}
  ports:
    - {name: client, port: 2181}
    - {name: quorum, port: 2888}
---
{{- if .Values.coordinators.private }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}-coordinator
  {{- include "understudy.marks" $role | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "understudy.selector" $role | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: understudy
              app.kubernetes.io/instance: {{ .Release.Name | quote }}
    - ports: [{port: http}]
---
{{- end }}
{{ include "understudy.servers" (dict "root" $ "role" "coordinator" "values" .Values.coordinators "spec" (include "understudy.coordinatorPod" $role)) }}
