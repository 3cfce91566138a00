{{- include "outrigger.complete" . -}}
{{- /*
Only one machine can mount the archive, but all pods have the same volumes. So a job writes the state
into the volume of the first pod, which loads it from there. A bucket takes the same way, so that only
`helm install` restores, and never a pod that has lost its volume.
*/ -}}
{{- if and .Values.restore.until (not .Values.restore.from) -}}
{{- fail "restore.until needs restore.from: the name of the archive" -}}
{{- end -}}
{{- if and .Values.restore.replaces (not (hasPrefix "s3://" .Values.restore.from)) -}}
{{- fail "restore.replaces needs restore.from with a bucket" -}}
{{- end -}}
{{- if .Values.restore.from -}}
{{- $prefix := regexReplaceAll "(/[0-9a-f]{32})?/?$" .Values.restore.from "" -}}
{{- if and .Release.IsInstall (eq $prefix (trimSuffix "/" .Values.archive.bucket)) (not .Values.restore.replaces) -}}
{{- fail "a restore below the prefix of the old cluster must stop that cluster: set restore.replaces to its id. For a test, give archive.bucket another prefix" -}}
{{- end -}}
{{- if not (include "outrigger.seesCluster" .) -}}
{{- fail "restore.from needs `helm install`: a tool that only renders the chart would restore at each change. Restore with Helm, and then remove `restore` from the values" -}}
{{- end -}}
{{- $archive := include "outrigger.archiveClaim" . -}}
{{- $fromBucket := hasPrefix "s3://" .Values.restore.from -}}
{{- if and .Values.archive.enabled (eq .Values.restore.from .Values.archive.name) -}}
{{- fail "a restored cluster needs an archive of its own: set archive.name to a new name" -}}
{{- end -}}
{{- $restore := printf "%s@%s" .Values.restore.from (toJson .Values.restore.until) | sha256sum -}}
{{- if .Release.IsUpgrade -}}
{{- $first := lookup "v1" "ConfigMap" .Release.Namespace (print .Release.Name "-restore") -}}
{{- if ne (dig "data" "restore" "" $first) $restore -}}
{{- fail "only `helm install` restores. Uninstall and delete the volumes of the nodes first, or install under another name with archive.claim" -}}
{{- end -}}
{{- else -}}
{{- if not (or $fromBucket (lookup "v1" "PersistentVolumeClaim" .Release.Namespace $archive)) -}}
{{- fail (printf "restore.from: there is no claim %s. Name that of the archive in archive.claim" $archive) -}}
{{- end -}}
{{- range $number := until 9 -}}
{{- $old := printf "data-%s-%d" $.Release.Name $number -}}
{{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace $old -}}
{{- fail (printf "restore.from: the claim %s still exists. Delete those of the nodes, or install under another name with archive.claim" $old) -}}
{{- end -}}
{{- end -}}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-{{ .Release.Name }}-0
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "outrigger.selector" (list . "node") | nindent 4 }}
    outrigger/restored: "true"
  {{- include "outrigger.kept" . | nindent 2 }}
spec:
  {{- include "outrigger.claim" .Values.storage | nindent 2 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "outrigger.metadata" (list . (print .Release.Name "-restore")) | nindent 2 }}
  annotations:
    helm.sh/hook: pre-install
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    # The job says which moment it has restored, and warns if the archive ends before the wanted one.
    helm.sh/hook-output-log-policy: hook-succeeded,hook-failed
spec:
  backoffLimit: 0
  template:
    metadata:
      {{- include "outrigger.podMetadata" (list . "job") | nindent 6 }}
    spec:
      restartPolicy: Never
      {{- include "outrigger.pod" . | nindent 6 }}
        {{- if $fromBucket }}
        {{- include "outrigger.bucketVolume" . | nindent 8 }}
        {{- else }}
        - {name: archive, persistentVolumeClaim: {claimName: {{ quote $archive }}, readOnly: true}}
        {{- end }}
        - {name: data, persistentVolumeClaim: {claimName: data-{{ .Release.Name }}-0}}
      containers:
        - name: unpack
          command:
            - outrigger
            - unpack
            - {{ print ($fromBucket | ternary "" "/archive/") .Values.restore.from | quote }}
            - /data/restored
            {{- with .Values.restore.until }}
            - {{ print "--until=" (kindIs "string" . | ternary . (int64 .)) | quote }}
            {{- end }}
            {{- with .Values.restore.replaces }}
            - {{ print "--replaces=" . | quote }}
            {{- end }}
          {{- if $fromBucket }}
          env:
            {{- include "outrigger.bucketVariables" . | nindent 12 }}
          {{- end }}
          {{- include "outrigger.ownContainer" . | nindent 10 }}
            {{- if $fromBucket }}
            - {name: bucket, mountPath: /etc/outrigger/bucket, readOnly: true}
            {{- else }}
            - {name: archive, mountPath: /archive, readOnly: true}
            {{- end }}
            - {name: data, mountPath: /data}
{{- end }}
---
# Lets an upgrade tell the values of the installation from a new wish.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "outrigger.metadata" (list . (print .Release.Name "-restore")) | nindent 2 }}
data:
  restore: {{ quote $restore }}
{{- end }}
