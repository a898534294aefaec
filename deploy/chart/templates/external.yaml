{{- $external := .Values.external -}}
{{- if $external.enabled }}
{{- if and (ne $external.type "ClusterIP") (not .Values.auth.existingSecret) }}
{{- fail "external: anyone who reaches the service could read and delete everything; set auth.existingSecret, or external.type=ClusterIP" }}
{{- end }}
{{- if and (ne $external.type "ClusterIP") (not .Values.tls.existingSecret) }}
{{- fail "external: passwords and records would leave the cluster unencrypted; set tls.existingSecret, or external.type=ClusterIP" }}
{{- end }}
{{- range $index := until (int .Values.brokers.count) }}
{{- $pod := printf "%s-%d" (include "blumfeld.name" $) $index }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $pod }}-external
  labels:
    {{- include "blumfeld.labels" (dict "root" $ "app" (printf "%s-external" (include "blumfeld.name" $)) "component" "broker") | nindent 4 }}
  {{- with $external.annotations }}
  annotations:
    {{- toYaml . | replace "$(POD)" $pod | nindent 4 }}
  {{- end }}
spec:
  type: {{ $external.type }}
  # A broker leads some partitions while it is still catching up on others.
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: {{ $pod }}
  ports:
    {{- range until (int (include "blumfeld.brokersPerPod" $)) }}
    {{- $port := add $external.port $index (mul . 10) }}
    - name: kafka-{{ . }}
      port: {{ $port }}
      targetPort: {{ add 9094 (mul . 10) }}
      {{- if eq $external.type "NodePort" }}
      nodePort: {{ $port }}
      {{- end }}
    {{- end }}
{{- end }}
{{- end }}
