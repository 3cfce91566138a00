{{/* Takes the root and a component: node, archive or job. */}}
{{- define "outrigger.selector" -}}
app.kubernetes.io/name: outrigger
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{/* Takes the root and a name. */}}
{{- define "outrigger.metadata" -}}
name: {{ last . | quote }}
namespace: {{ (first .).Release.Namespace | quote }}
labels:
  app.kubernetes.io/name: outrigger
  app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
{{- end }}

{{/*
Makes an object before the others. Helm then neither deletes it nor rolls it back. Without a policy,
it would replace an existing one; "never" is none of the policies that delete.
*/}}
{{- define "outrigger.kept" -}}
annotations:
  helm.sh/hook: pre-install,pre-upgrade
  helm.sh/hook-weight: "-1"
  helm.sh/hook-delete-policy: never
{{- end }}

{{- define "outrigger.keySecret" -}}
{{ .Values.keySecret | default (print .Release.Name "-key") }}
{{- end }}

{{- define "outrigger.tlsSecret" -}}
{{ .Values.tlsSecret | default (print .Release.Name "-tls") }}
{{- end }}

{{- define "outrigger.archiveClaim" -}}
{{ .Values.archive.claim | default (print .Release.Name "-archive") }}
{{- end }}

{{/* The names of the service for clients, separated by commas. The full one is the last. */}}
{{- define "outrigger.serviceNames" -}}
{{- $name := print .Release.Name "." .Release.Namespace -}}
{{ .Release.Name }},{{ $name }},{{ $name }}.svc,{{ $name }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* What follows the name of a pod in its host name. */}}
{{- define "outrigger.domain" -}}
{{ .Release.Name }}-pods.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* Takes the root and a suffix. Returns the name of each pod with it, separated by commas. */}}
{{- define "outrigger.pods" -}}
{{- range $number := until (int (first .).Values.replicas) -}}
{{ if $number }},{{ end }}{{ (first $).Release.Name }}-{{ $number }}{{ last $ }}
{{- end -}}
{{- end }}

{{/* Clients find the others from three. So more replicas do not restart the archive. */}}
{{- define "outrigger.endpoints" -}}
{{- $all := include "outrigger.pods" (list . (print "." (include "outrigger.domain" .) ":6004")) | splitList "," -}}
{{ slice $all 0 (min 3 (len $all)) | join "," }}
{{- end }}

{{/* Takes `size` and `class`. */}}
{{- define "outrigger.claim" -}}
accessModes: [ReadWriteOnce]
resources: {requests: {storage: {{ .size }}}}
{{- with .class }}
storageClassName: {{ quote . }}
{{- end }}
{{- end }}
