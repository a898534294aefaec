{{/* Comparisons with the installed StatefulSets. Only `helm upgrade` can read those; `helm template` finds none. */}}

{{/* The argument is YAML. Its comments and layout do not count. */}}
{{- define "blumfeld.checksum" -}}
{{ fromYaml . | toJson | sha256sum }}
{{- end }}

{{/* Renders "x" for each value of `wanted` that `live` lacks. Kubernetes adds defaults, drops empty values and rewrites quantities. */}}
{{- define "blumfeld.differences" -}}
{{- if and (kindIs "map" .wanted) (kindIs "map" (.live | default dict)) -}}
  {{- range $key, $value := .wanted -}}
    {{- include "blumfeld.differences" (dict "wanted" $value "live" (get ($.live | default dict) $key) "isQuantity" (or $.isQuantity (has $key (list "requests" "limits" "sizeLimit")))) -}}
  {{- end -}}
{{- else if and (kindIs "slice" .wanted) (eq (len .wanted) (len (.live | default list))) -}}
  {{- range $index, $value := .wanted }}{{ include "blumfeld.differences" (dict "wanted" $value "live" (index $.live $index)) }}{{ end -}}
{{- else if .isQuantity -}}
  {{- if ne (include "blumfeld.quantity" .wanted) (include "blumfeld.quantity" .live) }}x{{ end -}}
{{- else if and (or .wanted .live) (ne (toJson .wanted) (toJson .live)) -}}
  x
{{- end -}}
{{- end }}

{{/*
Renders "true" if the upgrade restarts and removes no pod of a StatefulSet. The checksum finds changed values, and the
comparison finds manual edits, which Helm would revert. Fields that another program has added are removed only by
`--force-replace`, but a template cannot see that flag. Arguments: root, name, pool, and hasBrokers.
*/}}
{{- define "blumfeld.isUnchanged" -}}
{{- with and .root.Release.IsUpgrade (lookup "apps/v1" "StatefulSet" .root.Release.Namespace .name) -}}
  {{- $pod := include "blumfeld.nodePod" $ -}}
  {{- $hasChecksum := eq (dig "annotations" "checksum/pod-template" "" .metadata) (include "blumfeld.checksum" $pod) -}}
  {{- $edits := include "blumfeld.differences" (dict "wanted" (fromYaml $pod) "live" .spec.template) -}}
  {{- $writers := dict -}}
  {{- range .metadata.managedFields -}}
    {{- if dig "fieldsV1" "f:spec" "f:template" "" . }}{{ $_ := set $writers .manager true }}{{ end -}}
  {{- end -}}
  {{- if and $hasChecksum (not $edits) (le (len $writers) 1) (ge (int $.pool.count) (int .spec.replicas)) }}true{{ end -}}
{{- end -}}
{{- end }}

{{/* Kubernetes would refuse the new size only after Helm has changed the other objects. Arguments: root, name, and pool. */}}
{{- define "blumfeld.refuseOtherStorage" -}}
{{- with and .root.Release.IsUpgrade (lookup "apps/v1" "StatefulSet" .root.Release.Namespace .name) -}}
  {{- $size := (first .spec.volumeClaimTemplates).spec.resources.requests.storage -}}
  {{- if ne (include "blumfeld.quantity" $size) (include "blumfeld.quantity" $.pool.storage.size) -}}
    {{- fail (printf "storage.size: the StatefulSet %s has %s and cannot change that. Enlarge its claims, run `kubectl delete statefulset %s --cascade=orphan`, and upgrade again" $.name $size $.name) -}}
  {{- end -}}
{{- end -}}
{{- end }}
