{{- $name := include "blumfeld.name" . -}}
{{- $controllers := list -}}
{{- range until (int .Values.controllers.count) -}}
  {{- $controllers = append $controllers (add . (include "blumfeld.firstController" $)) -}}
{{- end -}}
{{- $topics := list -}}
{{- range .Values.topics -}}
  {{- $configs := dict -}}
  {{- range $key, $value := .configs }}{{ $_ := set $configs $key (include "blumfeld.text" $value) }}{{ end -}}
  {{- $topics = append $topics (dict "name" .name "partitions" (int (.partitions | default -1)) "replication_factor" (int (.replicas | default -1)) "configs" $configs) -}}
{{- end -}}
{{- $settings := dict -}}
{{- range $key, $value := .Values.settings }}{{ $_ := set $settings $key (include "blumfeld.text" $value) }}{{ end -}}
{{- $wanted := dict "name" $name "pods" (int .Values.brokers.count) "brokers_per_pod" (int (include "blumfeld.brokersPerPod" .)) "controllers" $controllers "topics" $topics -}}
{{- range $step, $hooks := dict "check" "pre-upgrade,pre-rollback" "finish" "post-install,post-upgrade,post-rollback" }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-{{ $step }}
  labels:
    app: {{ $name }}-{{ $step }}
  annotations:
    helm.sh/hook: {{ $hooks }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  # The program retries what may still succeed.
  backoffLimit: 0
  activeDeadlineSeconds: {{ int $.Values.jobs.timeoutSeconds }}
  template:
    metadata:
      {{- include "blumfeld.podMetadata" (dict "root" $ "app" (printf "%s-%s" $name $step)) | nindent 6 }}
    spec:
      restartPolicy: Never
      {{- include "blumfeld.pod" $ | nindent 6 }}
      {{- include "blumfeld.placement" $.Values.brokers | trim | nindent 6 }}
      containers:
        - name: {{ $step }}
          {{- include "blumfeld.container" $ | nindent 10 }}
          command:
            - sh
            - -ec
            - |
              {{- include "blumfeld.adminScript" $ | nindent 14 }}
              exec python -P -m blumfeld.node.container.chart_jobs {{ $step }} /dev/shm/admin.properties
          env:
            {{- include "blumfeld.namespaceVariable" $ | nindent 12 }}
            - name: WANTED
              value: {{ toJson $wanted | replace "$" "$$" | quote }}
            - name: SETTINGS
              value: {{ toJson $settings | replace "$" "$$" | quote }}
            - name: ALLOW_OUTAGE
              value: {{ $.Values.jobs.allowOutage | default false | quote }}
          resources: {{ toJson $.Values.jobs.resources }}
          volumeMounts: {{ include "blumfeld.secretMounts" $ | fromYamlArray | toJson }}
      volumes: {{ include "blumfeld.secretVolumes" (dict "root" $ "isClient" true "isOptional" (eq $step "check")) | fromYamlArray | toJson }}
{{- end }}
