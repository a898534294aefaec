{{- /* `helm upgrade --reuse-values` lacks the values that an earlier chart did not have. */ -}}
{{- $policy := .Values.networkPolicy | default dict -}}
{{- if dig "enabled" true $policy }}
{{- $name := include "blumfeld.name" . -}}
{{- $controllers := printf "%s-controller" $name -}}
{{- $nodes := dict "podSelector" (dict "matchExpressions" (list (dict "key" "app" "operator" "In" "values" (list $name $controllers)))) -}}
{{- $clients := prepend ($policy.clients | default list) (dict "podSelector" dict) -}}
{{- $clientPorts := list -}}
{{- $externalPorts := list -}}
{{- range until (int (include "blumfeld.brokersPerPod" .)) -}}
  {{- $clientPorts = append $clientPorts (dict "port" (add 9092 (mul . 10))) -}}
  {{- $externalPorts = append $externalPorts (dict "port" (add 9094 (mul . 10))) -}}
{{- end -}}
{{- range $_, $address := pick (.Values.settings | default dict) "blumfeld.registry.listener" "blumfeld.rest.listener" -}}
  {{- with regexFind "[0-9]+$" (toString $address) }}{{ $clientPorts = append $clientPorts (dict "port" (int .)) }}{{ end -}}
{{- end -}}
{{- $ofNodes := list (dict "from" (list $nodes)) -}}
{{- if .Values.metrics.enabled -}}
  {{- $ofNodes = append $ofNodes (dict "from" (append $clients (dict "namespaceSelector" dict)) "ports" (list (dict "port" 9404))) -}}
{{- end -}}
{{- $ofBrokers := append $ofNodes (dict "from" $clients "ports" $clientPorts) -}}
{{- if and .Values.external.enabled (eq .Values.external.type "ClusterIP") -}}
  {{- $ofBrokers = append $ofBrokers (dict "from" $clients "ports" $externalPorts) -}}
{{- else if .Values.external.enabled -}}
  {{- $ofBrokers = append $ofBrokers (dict "ports" $externalPorts) -}}
{{- end -}}
{{- $policies := list (dict "app" $name "component" "broker" "ingress" $ofBrokers) -}}
{{- if .Values.controllers.dedicated -}}
  {{- $policies = append $policies (dict "app" $controllers "component" "controller" "ingress" $ofNodes) -}}
{{- end -}}
{{- range $tool, $values := dict "registry" .Values.registry "rest-proxy" .Values.restProxy -}}
  {{- if $values.enabled -}}
    {{- $policies = append $policies (dict "app" (printf "%s-%s" $name $tool) "component" $tool "ingress" (list (dict "from" $clients))) -}}
  {{- end -}}
{{- end -}}
{{- range $policies }}
---
# Only the nodes reach a controller. Clients come from this namespace, or from networkPolicy.clients.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .app }}
  labels:
    {{- include "blumfeld.labels" (dict "root" $ "app" .app "component" .component) | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      app: {{ .app }}
  policyTypes: [Ingress]
  ingress:
    {{- toYaml .ingress | nindent 4 }}
{{- end }}
{{- end }}
