{{- include "outrigger.complete" . -}}
{{- /* They are part of the pod, so a wrong one reaches no pod before its turn. */ -}}
{{- define "outrigger.settings" -}}
{{- $own := dict "data_dir" "/data/node" "bootstrap" "if-all-new" "key_source" "/etc/outrigger/key/cluster.key" "http_certificate" "/etc/outrigger/tls/tls.crt" "http_certificate_key" "/etc/outrigger/tls/tls.key" -}}
{{- range $name := concat (keys $own) (list "program" "join" "advertise" "name" "key_file" "load" "until" "port_base" "raft_port" "http_port" "etcd_port" "leave_on_terminate") -}}
{{- if hasKey $.Values.settings $name }}{{ fail (printf "settings.%s: the chart decides that. Remove it" $name) }}{{ end -}}
{{- end -}}
{{- range $name := list "archive" "archive_key_file" "archive_credentials" "archive_keep_for" -}}
{{- if hasKey $.Values.settings $name }}{{ fail (printf "settings.%s: use archive.bucket, archive.secret and archive.keepFor" $name) }}{{ end -}}
{{- end -}}
{{- with .Values.archive.bucket -}}
{{- $_ := set $own "archive" . -}}
{{- $_ := set $own "archive_keep_for" (required "archive.keepFor is null. Give it a value, or remove its line" $.Values.archive.keepFor) -}}
{{- end -}}
{{- /* An upgrade that corrects a failed installation must not lose the restore. */ -}}
{{- $first := lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" .Release.Name) -}}
{{- if or .Values.restore.from (dig "metadata" "labels" "outrigger/restored" "" $first) -}}
{{- $_ := set $own "load" "/data/restored" -}}
{{- end -}}
{{- $hosts := concat (include "outrigger.serviceNames" . | splitList ",") (.Values.settings.http_host | default list) -}}
{{- range $name, $value := mergeOverwrite (dict "bind" "0.0.0.0") .Values.settings $own (dict "http_host" $hosts) }}
{{ $name }} = {{ toRawJson $value }}
{{- end -}}
{{- end -}}

{{- define "outrigger.nodePod" -}}
{{- /* A pod also repels those that have no such rule themselves. So the rule counts only pods that ask for it. */ -}}
{{- $separate := .Values.separateMachines | ternary (dict "outrigger/separate" "true") dict -}}
{{- $labelled := dict "Release" .Release "Values" (dict "podLabels" (merge dict $separate .Values.podLabels) "podAnnotations" .Values.podAnnotations) -}}
metadata:
  {{- include "outrigger.podMetadata" (list $labelled "node") | nindent 2 }}
    kubectl.kubernetes.io/default-container: node
    outrigger/settings: {{ include "outrigger.settings" . | trim | toJson }}
spec:
  {{- include "outrigger.pod" . | nindent 2 }}
    - name: settings
      downwardAPI: {items: [{path: node.toml, fieldRef: {fieldPath: "metadata.annotations['outrigger/settings']"}}]}
    - {name: tls, secret: {secretName: {{ include "outrigger.tlsSecret" . | quote }}, defaultMode: 288}} # 0440
    {{- if .Values.archive.bucket }}
    {{- include "outrigger.bucketVolume" . | nindent 4 }}
    {{- end }}
  # The pause below, the node's time to stop, and a reserve.
  terminationGracePeriodSeconds: {{ add (.Values.settings.stop_grace_s | default 20) 15 }}
  {{- $nodes := include "outrigger.selector" (list . "node") | fromYaml | toJson }}
  {{- if .Values.separateMachines }}
  affinity:
    podAntiAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {{ merge (fromJson $nodes) $separate | toJson }}}}
  {{- end }}
  topologySpreadConstraints:
    - {topologyKey: topology.kubernetes.io/zone, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {{ $nodes }}}}
  initContainers:
    {{- include "outrigger.copy" . | nindent 4 }}
  containers:
    - name: node
      command:
        - /usr/local/bin/outrigger
        - node
        - --config=/etc/outrigger/settings/node.toml
        - --join=$(ALL_PODS)
        - --advertise=$(POD_NAME).{{ include "outrigger.domain" . }}
        {{- include "outrigger.program" . | nindent 8 }}
      {{- include "outrigger.programContainer" (dict "Release" .Release "Values" .Values "hasBucket" .Values.archive.bucket) | nindent 6 }}
        - {name: data, mountPath: /data}
        - {name: settings, mountPath: /etc/outrigger/settings, readOnly: true}
        - {name: tls, mountPath: /etc/outrigger/tls, readOnly: true}
        {{- if .Values.archive.bucket }}
        - {name: bucket, mountPath: /etc/outrigger/bucket, readOnly: true}
        {{- end }}
      ports:
        - {name: http, containerPort: 6003}
        - {name: raft, containerPort: 6004}
      # Also gives the newest commands to a new version. Until it passes, a restart would not help.
      startupProbe:
        exec:
          command:
            - /usr/local/bin/outrigger
            - upgrade
            - --check
            {{- if .Values.acceptDifferences }}
            - --accept-differences
            {{- end }}
            {{- with .Values.force }}
            - --force={{ . }}
            {{- end }}
        periodSeconds: 2
        timeoutSeconds: 3600
        failureThreshold: 1000000
      livenessProbe: {httpGet: {path: /livez, port: http}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
      # A command, so that `kubectl describe` shows the reason. An election or a switch fails it on all pods, briefly.
      readinessProbe:
        exec: {command: [/usr/local/bin/outrigger, health, --rollout]}
        periodSeconds: 2
        timeoutSeconds: 5
        failureThreshold: 5
      # Until the service has forgotten this pod. It stays a member.
      lifecycle: {preStop: {sleep: {seconds: 5}}}
{{- end -}}

{{- $pod := include "outrigger.nodePod" . -}}
{{- $present := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name -}}
{{- $before := dig "spec" "replicas" 0 $present | int -}}
{{- $after := int .Values.replicas -}}
{{- if and (gt $before 1) (eq $after 1) -}}
{{- fail "a cluster keeps at least 3 nodes. For a single one, restore the archive in a new release" -}}
{{- end -}}
{{- $changes := ne (dig "metadata" "annotations" "outrigger/pod" "" $present) (sha256sum $pod) -}}
{{- if and $changes (gt $before 1) (not (dig "status" "readyReplicas" 0 $present)) -}}
{{- with include "outrigger.stuckPods" (list . $before) -}}
{{- fail (printf "no pod is ready, and some cannot start:%s. Kubernetes would replace only the last pod, and then wait for it for ever. Remove all pods first, and repeat this command; their volumes stay: kubectl -n %s delete statefulset %s" . $.Release.Namespace $.Release.Name) -}}
{{- end -}}
{{- end -}}
{{- if and $before (gt $after $before) $changes -}}
{{- fail "raise `replicas` in an upgrade of its own: a new pod needs the image that the cluster runs" -}}
{{- end -}}
{{- if and .Values.program.image (not .Values.program.command) (not .Values.settings.executable) -}}
{{- fail "set program.command, such as {python3,/app/shop.py}: the chart does not use the command of the image" -}}
{{- end -}}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,51}$" .Release.Name) -}}
{{- fail "the name of the release becomes a host name: begin with a letter, and use at most 52 letters, digits and -" -}}
{{- end -}}
# Not part of the pod, so another number of replicas restarts none.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "outrigger.metadata" (list . (print .Release.Name "-pods")) | nindent 2 }}
data:
  names: {{ include "outrigger.pods" (list . (print "." (include "outrigger.domain" .))) }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "outrigger.metadata" (list . .Release.Name) | nindent 2 }}
  annotations:
    outrigger/pod: {{ sha256sum $pod | quote }}
spec:
  serviceName: {{ .Release.Name }}-pods
  replicas: {{ $after }}
  # No pod is ready without a majority.
  podManagementPolicy: Parallel
  # Time in which a new pod can show that its results differ.
  minReadySeconds: 10
  selector:
    matchLabels:
      {{- include "outrigger.selector" (list . "node") | nindent 6 }}
  template:
    {{- $pod | nindent 4 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        {{- include "outrigger.claim" .Values.storage | nindent 8 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "outrigger.metadata" (list . .Release.Name) | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "outrigger.selector" (list . "node") | nindent 6 }}
