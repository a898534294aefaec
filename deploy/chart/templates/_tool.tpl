{{/* A Deployment and its service. Arguments: root, tool, port, count, resources, script, env, and needsKey. */}}
{{- define "blumfeld.tool" -}}
{{- $name := printf "%s-%s" (include "blumfeld.name" .root) .tool -}}
{{- $identity := dict "root" .root "app" $name "component" .tool -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels:
    {{- include "blumfeld.labels" $identity | nindent 4 }}
spec:
  selector:
    app: {{ $name }}
  ports:
    - name: {{ .tool }}
      port: {{ .port }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels:
    {{- include "blumfeld.labels" $identity | nindent 4 }}
spec:
  replicas: {{ int .count }}
  selector:
    matchLabels:
      app: {{ $name }}
  template:
    metadata:
      {{- include "blumfeld.podMetadata" $identity | nindent 6 }}
    spec:
      {{- include "blumfeld.pod" .root | nindent 6 }}
      {{- include "blumfeld.placement" .root.Values.brokers | trim | nindent 6 }}
      containers:
        - name: {{ .tool }}
          {{- include "blumfeld.container" .root | nindent 10 }}
          command:
            - sh
            - -ec
            - |
              {{- trim .script | nindent 14 }}
          env:
            {{- include "blumfeld.namespaceVariable" . | nindent 12 }}
            {{- trim .env | nindent 12 }}
          ports:
            - name: {{ .tool }}
              containerPort: {{ .port }}
          readinessProbe:
            tcpSocket:
              port: {{ .port }}
          resources: {{ toJson .resources }}
          volumeMounts: {{ include "blumfeld.secretMounts" .root | fromYamlArray | toJson }}
      volumes: {{ include "blumfeld.secretVolumes" (dict "root" .root "isClient" true "needsKey" .needsKey) | fromYamlArray | toJson }}
{{- end }}
