{{- $role := dict "root" $ "role" "broker" }}
{{- with .Values.external }}
{{- $external := . }}
{{- if and (eq (.type | default "") "LoadBalancer") .host (not (contains "{id}" .host)) (gt (int $.Values.brokers.replicas) 1) }}
{{- fail "each broker has a load balancer of its own: write {id} in external.host" }}
{{- end }}
{{- if and (eq (.type | default "") "NodePort") .sourceRanges }}
{{- fail "only load balancers apply external.sourceRanges: remove them, and limit the nodes' ports with a firewall" }}
{{- end }}
{{- /* 0 is the Service for the first connection. */}}
{{- range $id := until (empty .type | ternary 0 (add1 $.Values.brokers.replicas) | int) }}
{{- $pod := printf "%s-broker-%d" $.Release.Name $id }}
{{- $annotations := $external.annotations | default dict | toJson | replace "{id}" (eq $id 0 | ternary "bootstrap" (toString $id)) | fromJson }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ eq $id 0 | ternary $.Release.Name $pod }}-external
  {{- include "understudy.marks" (dict "root" $ "role" "broker" "annotations" $annotations) | nindent 2 }}
spec:
  type: {{ $external.type }}
  {{- if and (eq $external.type "LoadBalancer") $external.sourceRanges }}
  loadBalancerSourceRanges: {{ toJson $external.sourceRanges }}
  {{- end }}
  publishNotReadyAddresses: {{ ne $id 0 }}
  selector:
    {{- include "understudy.selector" $role | nindent 4 }}
    {{- if $id }}
    statefulset.kubernetes.io/pod-name: {{ $pod }}
    {{- end }}
  ports:
    - name: kafka
      port: {{ $external.port | default 9094 }}
      targetPort: external
      {{- with $external.nodePort }}
      nodePort: {{ add . $id }}
      {{- end }}
{{- end }}
{{- end }}
