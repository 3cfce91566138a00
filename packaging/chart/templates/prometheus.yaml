{{- with .Values.prometheus }}
{{- if .enabled }}
{{- $metadata := merge (include "outrigger.metadata" (list $ $.Release.Name) | fromYaml) (dict "labels" .labels) }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{ toJson $metadata }}
spec:
  selector:
    matchLabels:
      {{- include "outrigger.selector" (list $ "node") | nindent 6 }}
  podMetricsEndpoints:
    - port: http
      interval: 15s
      scheme: https
      tlsConfig:
        serverName: {{ include "outrigger.serviceNames" $ | splitList "," | last }}
        ca: {secret: {name: {{ include "outrigger.tlsSecret" $ | quote }}, key: ca.crt}}
      authorization:
        credentials: {name: {{ required "set prometheus.tokenSecret to a Secret with `token`" .tokenSecret | quote }}, key: token}
      # The rules need this job. A pod keeps its name, but not its address.
      relabelings:
        - {action: replace, targetLabel: job, replacement: outrigger}
        - {action: replace, targetLabel: cluster, replacement: {{ $.Release.Namespace }}/{{ $.Release.Name }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_namespace, __meta_kubernetes_pod_name], separator: /}
{{- if .rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{ toJson $metadata }}
spec:
  {{- $.Files.Get "alerts.yml" | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}
