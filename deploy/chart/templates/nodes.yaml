{{- include "blumfeld.validate" . -}}
{{- $name := include "blumfeld.name" . -}}
{{- /* All brokers are in one StatefulSet, because two would restart two replicas of a partition at once. */ -}}
{{ include "blumfeld.nodes" (dict "root" . "name" $name "pool" .Values.brokers "hasBrokers" true) }}
{{- if .Values.controllers.dedicated }}
---
{{ include "blumfeld.nodes" (dict "root" . "name" (printf "%s-controller" $name) "pool" .Values.controllers "hasBrokers" false) }}
{{- end }}
