{{- if .Values.metrics.podMonitor.enabled }}
{{- $name := include "blumfeld.name" . }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  labels:
    {{- $standard := include "blumfeld.labels" (dict "root" . "app" $name "component" "metrics") | fromYaml }}
    {{- merge (dict "app" $name) (.Values.metrics.podMonitor.labels | default dict) $standard | toYaml | nindent 4 }}
spec:
  selector:
    matchExpressions:
      - {key: app, operator: In, values: [{{ $name }}, {{ $name }}-controller]}
  # The alerts and the dashboard in deploy/monitoring expect these two job names.
  podMetricsEndpoints:
    - port: metrics
      relabelings:
        - {action: replace, targetLabel: job, replacement: blumfeld}
    - port: metrics
      path: /metrics/cluster
      relabelings:
        - {action: keep, sourceLabels: [__meta_kubernetes_pod_label_app], regex: {{ $name }}}
        - {action: replace, targetLabel: job, replacement: blumfeld-cluster}
{{- end }}
