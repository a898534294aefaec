{{- define "blumfeld.restProxyScript" -}}
{{ include "blumfeld.adminScript" . }}
{{- if .Values.tls.existingSecret }}
{{ .Files.Get "scripts/certificate.sh" | trim }}
{{- end }}
exec python -P -m blumfeld.cli.container rest-proxy -F /dev/shm/admin.properties --host 0.0.0.0 --port 8082
{{- range .Values.restProxy.allowedOrigins }} --allow-origin {{ squote . }}{{ end }}
{{- if .Values.tls.existingSecret }} --key-store /dev/shm/key-store.pem --registry-logins{{ end }}
{{- end }}

{{- define "blumfeld.restProxyEnv" -}}
{{- if .Values.registry.enabled }}
- name: SCHEMA_REGISTRY_URL
  value: http{{ if .Values.tls.existingSecret }}s{{ end }}://{{ include "blumfeld.name" . }}-registry.$(NAMESPACE).svc:8081
{{- end }}
{{- end }}

{{- if .Values.restProxy.enabled }}
{{ include "blumfeld.tool" (dict "root" . "tool" "rest-proxy" "port" 8082 "needsKey" true "count" 1
  "resources" .Values.restProxy.resources
  "script" (include "blumfeld.restProxyScript" .) "env" (include "blumfeld.restProxyEnv" .)) }}
{{- end }}
