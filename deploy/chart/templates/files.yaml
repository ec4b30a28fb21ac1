{{- if not .Values.nodes }}
{{- fail "`nodes` is empty: name the machines, as in example.yaml" }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-files
  labels:
    {{- include "banyan.labels" . | nindent 4 }}
data:
  {{- range .Values.nodes }}
  node-{{ int .id }}.toml: |
    {{- include "banyan.file" (dict "root" $ "node" .) | nindent 4 }}
  {{- $id := int .id }}
  {{- with include "banyan.hooksConf" (dict "root" $ "node" .) }}
  hooks-{{ $id }}.conf: |
    {{- nindent 4 . }}
  {{- end }}
  {{- end }}
