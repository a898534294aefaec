{{- $name := include "blumfeld.name" . -}}
{{- $topics := dict -}}
{{- range include "blumfeld.topics" . | fromJsonArray -}}
  {{- $_ := set $topics .name (dict "partitions" (int .partitions) "replicas" (int .replication_factor) "configs" .configs) -}}
{{- end -}}
# The brokers create a listed topic as listed, even if a client asks for it first. A change of the list restarts no pod.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-topics
  labels:
    {{- include "blumfeld.labels" (dict "root" . "app" $name "component" "broker") | nindent 4 }}
data:
  {{- /* The node reads backslashes as escapes. */}}
  topics: {{ toJson $topics | replace "\\" "\\\\" | quote }}
