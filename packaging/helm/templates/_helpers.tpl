{{/*
Most templates take a role: (dict "root" $ "role" "broker" "values" .Values.brokers). Newer values are
read in parentheses, because `helm upgrade --reuse-values` leaves them out.
*/}}

{{/* The labels by which a StatefulSet and its Services find their pods. */}}
{{- define "understudy.selector" -}}
app.kubernetes.io/name: understudy
app.kubernetes.io/instance: {{ .root.Release.Name | quote }}
app.kubernetes.io/component: {{ .role }}
{{- end }}

{{/* Labels and annotations, with those of the role's optional entries "labels" and "annotations". */}}
{{- define "understudy.marks" -}}
{{- $own := include "understudy.selector" . | fromYaml }}
{{- $_ := set $own "app.kubernetes.io/version" (.root.Chart.AppVersion | replace "+" "_") }}
{{- $_ = set $own "app.kubernetes.io/managed-by" .root.Release.Service }}
{{- $_ = set $own "helm.sh/chart" (printf "%s-%s" .root.Chart.Name .root.Chart.Version | replace "+" "_") -}}
labels:
  {{- range $name, $value := merge $own (.labels | default dict) (.root.Values.commonLabels | default dict) }}
  {{ $name | quote }}: {{ include "understudy.text" $value | quote }}
  {{- end }}
{{- with merge (dict) (.annotations | default dict) (.root.Values.commonAnnotations | default dict) }}
annotations:
  {{- range $name, $value := . }}
  {{ $name | quote }}: {{ include "understudy.text" $value | quote }}
  {{- end }}
{{- end }}
{{- end }}

{{/* A value as text. Helm reads numbers as floating point: 1073741824 is 1.073741824e+09. */}}
{{- define "understudy.text" -}}
{{- if kindIs "string" . }}{{ . }}
{{- else if and (kindIs "float64" .) (or (ge . 9007199254740992.0) (le . -9007199254740992.0)) }}
{{- fail (printf "Helm has rounded the number %s: write it in quotes" (toJson .)) }}
{{- else }}{{ toJson . }}
{{- end }}
{{- end }}

{{/* The value of a key in a variable: the container reads backslashes as a properties file does, and Kubernetes reads $$ as $. */}}
{{- define "understudy.property" -}}
{{ include "understudy.text" . | replace "\\" "\\\\" | replace "\n" "\\n" | replace "\r" "\\r" | replace "\t" "\\t" | replace "$$" "$$$$" }}
{{- end }}

{{/* Fails if a key or its variable names a folder that is on no volume: (list .Values.brokers KEY VARIABLE MOUNT_OF_THE_CLAIM) */}}
{{- define "understudy.checkFolders" -}}
{{- $values := first . }}
{{- $key := index . 1 }}
{{- $claim := last . }}
{{- $folders := list (get ($values.config | default dict) $key) }}
{{- range ($values.container).env }}{{/* only Kubernetes knows the value of $(NAME) */}}
{{- if and (eq .name (index $ 2)) .value (not (contains "$(" .value)) }}{{ $folders = append $folders .value }}{{ end }}
{{- end }}
{{- range $folder := join "," $folders | nospace | splitList "," | compact }}
{{- $kept := false }}
{{- range append (($values.container).volumeMounts | default list) (dict "mountPath" $claim) }}
{{- $kept = or $kept (hasPrefix (printf "%s/" (clean .mountPath)) (printf "%s/" (clean $folder))) }}
{{- end }}
{{- if not $kept }}
{{- fail (printf "%s has %s, which is on no volume: choose a folder in %s, or remove the key" $key $folder $claim) }}
{{- end }}
{{- end }}
{{- end }}

{{/* The name by which the other pods find a coordinator: (list $ 1) */}}
{{- define "understudy.coordinator" -}}
{{ (first .).Release.Name }}-coordinator-{{ last . }}.{{ (first .).Release.Name }}-coordinator
{{- end }}

{{/* The addresses of the coordinators for brokers. */}}
{{- define "understudy.coordinators" -}}
{{- range $i := until (int .Values.coordinators.replicas) -}}
{{ if $i }},{{ end }}{{ include "understudy.coordinator" (list $ (add1 $i)) }}:2181
{{- end -}}
{{- end }}

{{/* Fields with those of the values: (list OWN GIVEN). Some lists grow; otherwise the values have priority. */}}
{{- define "understudy.merge" -}}
{{- $own := first . | fromYaml }}
{{- if $own.Error }}{{ fail $own.Error }}{{ end }}
{{- $given := last . | deepCopy }}
{{- if $own.env }}
{{- $_ := set $given "env" (include "understudy.variables" (list $own.env $given) | fromJsonArray) }}
{{- end }}
{{- range $name := list "containers" "initContainers" "ports" "volumeMounts" "volumes" }}
{{- if hasKey $given $name }}
{{- $_ := set $given $name (concat (get $own $name | default list) (get $given $name | default list)) }}
{{- end }}
{{- end }}
{{- range $name := list "livenessProbe" "readinessProbe" "startupProbe" }}{{/* a probe has one handler */}}
{{- if pick (get $given $name | default dict) "exec" "grpc" "tcpSocket" }}
{{- $_ := unset (get $own $name | default dict) "httpGet" }}
{{- end }}
{{- end }}
{{- toYaml (mergeOverwrite $own $given) }}
{{- end }}

{{/*
A container's variables, as JSON: (list OWN_VARIABLES GIVEN_FIELDS). Kubernetes replaces $(NAME) only if NAME
comes earlier, and otherwise leaves the text, which may then be a password. So the chart's variables that
refer to given ones come last.
*/}}
{{- define "understudy.variables" -}}
{{- $fields := last . }}
{{- $given := $fields.env | default list }}
{{- $names := dict }}
{{- range $given }}{{ $_ := set $names .name "given" }}{{ end }}
{{- $early := list }}
{{- $late := list }}
{{- range $variable := first . }}
{{- if not (hasKey $names .name) }}
{{- $needsGiven := false }}
{{- range regexFindAll `\$\([A-Za-z_][\w.-]*\)` (.value | default "" | replace "$$" "") -1 }}
{{- $name := trimPrefix "$(" . | trimSuffix ")" }}
{{- $needsGiven = or $needsGiven (eq (get $names $name) "given") }}
{{- if not (or (hasKey $names $name) $fields.envFrom (regexMatch "_SERVICE_(HOST|PORT)" $name)) }}
{{- fail (printf "%s would keep the text %s: define the variable in container.env" $variable.name .) }}
{{- end }}
{{- end }}
{{- if $needsGiven }}{{ $late = append $late . }}{{ else }}{{ $early = append $early . }}{{ end }}
{{- $_ := set $names .name "own" }}
{{- end }}
{{- end }}
{{- concat $early $given $late | toJson }}
{{- end }}

{{/*
What all pods have. They meet the Pod Security Standard "restricted". The account is always named: if an
upgrade only removes the field, Kubernetes restores it from its older twin serviceAccount.
*/}}
{{- define "understudy.pod" -}}
serviceAccountName: {{ and (eq .role "broker") (include "understudy.locates" .root) | empty | ternary "default" (printf "%s-broker" .root.Release.Name) }}
automountServiceAccountToken: false
securityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- with .root.Values.image.pullSecrets }}
imagePullSecrets:
{{- range . }}
  - name: {{ . | quote }}
{{- end }}
{{- end }}
{{- end }}

{{- define "understudy.serverPod" -}}
{{ include "understudy.pod" . }}
terminationGracePeriodSeconds: 60 # a broker transfers its leaderships first
topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: kubernetes.io/hostname
    whenUnsatisfiable: ScheduleAnyway
    labelSelector:
      matchLabels: {{- include "understudy.selector" . | nindent 8 }}
  {{- if (.root.Values.zones).enabled }}
  - maxSkew: 1
    topologyKey: {{ include "understudy.zoneLabel" .root }}
    whenUnsatisfiable: DoNotSchedule
    labelSelector:
      matchLabels: {{- include "understudy.selector" . | nindent 8 }}
  {{- end }}
{{- end }}

{{- define "understudy.zoneLabel" -}}
{{ .Values.zones.label | default "topology.kubernetes.io/zone" }}
{{- end }}

{{- define "understudy.container" -}}
image: {{ printf "%s:%s" .root.Values.image.repository (.root.Values.image.tag | default (.root.Chart.AppVersion | replace "+" "_")) | quote }}
imagePullPolicy: {{ .root.Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}
resources: {{- toYaml .values.resources | nindent 2 }}
{{- end }}

{{- define "understudy.server" -}}
name: {{ .role }}
{{ include "understudy.container" . }}
readinessProbe: # for the Services
  httpGet: {path: /health/serving, port: http}
  periodSeconds: 5
  timeoutSeconds: 5
livenessProbe:
  httpGet: {path: /health/live, port: http}
  periodSeconds: 2
  timeoutSeconds: 2
  failureThreshold: 3
  terminationGracePeriodSeconds: 1 # a frozen process does not react to SIGTERM
startupProbe: # without a limit in practice: a recovery that is ended begins again
  {{- /* A broker's pod is not ready before it has caught up, so updates and evictions wait for that. */}}
  httpGet: {path: /health/{{ eq .role "broker" | ternary "ready" "live" }}, port: http}
  periodSeconds: 2
  timeoutSeconds: 2
  failureThreshold: 1000000
{{- end }}

{{/* The volume with the files of Secrets, from their names. */}}
{{- define "understudy.secrets" -}}
- name: security
  projected:
    sources:
      {{- range . }}
      - secret: {name: {{ . | quote }}}
      {{- end }}
{{- end }}

{{/* The resources of a role's servers. Its entry "spec" has the specification of their pods. */}}
{{- define "understudy.servers" -}}
{{- $name := printf "%s-%s" .root.Release.Name .role }}
{{- /* Kubernetes would refuse other claims only after the upgrade has changed the rest. It rewrites sizes, so an annotation has ours. */}}
{{- $storage := printf "size=%s className=%s" .values.storage.size (.values.storage.className | default "") }}
{{- $before := lookup "apps/v1" "StatefulSet" .root.Release.Namespace $name | dig "metadata" "annotations" "understudy/storage" $storage }}
{{- if ne $before $storage }}
{{- fail (printf "%ss.storage was %q, and a StatefulSet cannot change it. Enlarge the claims data-%s-N with `kubectl edit pvc`, run `kubectl delete statefulset %s -n %s --cascade=orphan`, which leaves the pods running, and upgrade again. Only new claims get another class" .role $before $name $name .root.Release.Namespace) }}
{{- end -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  {{- include "understudy.marks" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "understudy.selector" . | nindent 6 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  {{- include "understudy.marks" (dict "root" .root "role" .role "annotations" (dict "understudy/storage" $storage)) | nindent 2 }}
spec:
  serviceName: {{ $name }}
  replicas: {{ .values.replicas }}
  ordinals: {start: 1}
  podManagementPolicy: Parallel # one alone may not become ready
  selector:
    matchLabels: {{- include "understudy.selector" . | nindent 6 }}
  template:
    metadata:
      {{- include "understudy.marks" (dict "root" .root "role" .role "labels" .values.podLabels "annotations" .values.podAnnotations) | nindent 6 }}
    spec: {{- include "understudy.merge" (list .spec (.values.pod | default dict)) | nindent 6 }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .values.storage.className }}
        storageClassName: {{ eq . "-" | ternary "" . | quote }}
        {{- end }}
        resources: {requests: {storage: {{ .values.storage.size }}}}
{{- end }}
