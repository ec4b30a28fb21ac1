{{- define "banyan.labels" -}}
app.kubernetes.io/name: banyan
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- /* An address as it stands before a port. */ -}}
{{- define "banyan.host" -}}
{{- if contains ":" . }}[{{ . }}]{{ else }}{{ . }}{{ end -}}
{{- end }}

{{- /* The file of one node: what the chart derives, overridden by `settings`, then by the node's own `settings`. */ -}}
{{- define "banyan.file" -}}
{{- $values := .root.Values -}}
{{- $node := .node -}}
{{- $host := include "banyan.host" $node.address -}}
{{- $peers := list -}}
{{- range $values.nodes -}}
  {{- $peers = append $peers (printf "%d@%s:7000" (int .id) (include "banyan.host" .address)) -}}
{{- end -}}
{{- $sip := dict "listen" (list (printf "udp://%s:5060" $host) (printf "tcp://%s:5060" $host)) "domain" $values.domain -}}
{{- $media := dict "address" $node.address -}}
{{- $file := dict "node" (dict "id" (int $node.id) "data_dir" "/data") "sip" $sip "media" $media -}}
{{- $_ := set $file "cluster" (dict "listen" (printf "%s:7000" $host) "peers" $peers "secret_file" (printf "/etc/banyan/secret/%s" ($values.clusterSecretKey | default "key"))) -}}
{{- with $values.secondarySecretKey -}}
  {{- $_ := set $file.cluster "secondary_secret_file" (printf "/etc/banyan/secret/%s" .) -}}
{{- end -}}
{{- with $node.advertise -}}
  {{- $_ := set $sip "advertise" (include "banyan.host" .) -}}
  {{- $_ := set $media "advertise" . -}}
{{- end -}}
{{- if $values.tlsSecret -}}
  {{- $_ := set $sip "tls" (dict "certificate" "/etc/banyan/tls/tls.crt" "key" "/etc/banyan/tls/tls.key") -}}
{{- end -}}
{{- if $values.apiTokenSecret -}}
  {{- $any := ternary "[::]" "0.0.0.0" (contains ":" $node.address) -}}
  {{- $_ := set $file "http" (dict "listen" (printf "%s:8080" $any) "token_file" "/etc/banyan/api/token") -}}
{{- end -}}
{{- $own := dict -}}
{{- range list $values.settings $node.settings -}}
  {{- $read := fromToml (default "" .) -}}
  {{- with $read.Error }}{{ fail (printf "`settings` is not valid TOML: %s" .) }}{{ end -}}
  {{- $own = mergeOverwrite $own $read -}}
{{- end -}}
{{- $homes := deepCopy (default list $values.homes) -}}
{{- range $homes -}}
  {{- /* YAML reads a bare `off` as false. */ -}}
  {{- if eq (toString .spread) "false" }}{{ $_ := set . "spread" "off" }}{{ end -}}
{{- end -}}
{{- if or $values.tlsSecret $values.tlsListen -}}
  {{- $_ := set $sip "listen" (append $sip.listen (printf "tls://%s:5061" $host)) -}}
  {{- range $homes -}}
    {{- $_ := set . "sip" (default (list "udp:5060" "tcp:5060" "tls:5061") .sip) -}}
  {{- end -}}
{{- end -}}
{{- $file = mergeOverwrite $file $own -}}
{{- with concat $homes (default list $own.home) }}{{ $_ := set $file "home" . }}{{ end -}}
{{- include "banyan.toml" (dict "path" "" "table" $file) | trim -}}
{{- end }}

{{- /* The hooks.conf of one node. It is a shell script, so the node's own lines override the common ones. */ -}}
{{- define "banyan.hooksConf" -}}
{{- list .root.Values.hooksConf .node.hooksConf | compact | join "\n" | trim -}}
{{- end }}

{{- /* A table as TOML. `toToml` would write the integers of a values file as floats; JSON's other values are TOML too. */ -}}
{{- define "banyan.toml" -}}
{{- $path := .path -}}
{{- $below := "" -}}
{{- range $key, $value := .table -}}
  {{- $key = ternary $key (toJson $key) (regexMatch "^[A-Za-z0-9_-]+$" $key) -}}
  {{- $name := trimPrefix "." (printf "%s.%s" $path $key) -}}
  {{- if kindIs "map" $value -}}
    {{- $below = printf "%s\n[%s]\n%s" $below $name (include "banyan.toml" (dict "path" $name "table" $value)) -}}
  {{- else if and (kindIs "slice" $value) (kindIs "map" (first $value)) -}}
    {{- range $value -}}
      {{- $below = printf "%s\n[[%s]]\n%s" $below $name (include "banyan.toml" (dict "path" $name "table" .)) -}}
    {{- end -}}
  {{- else -}}
    {{- printf "%s = %s\n" $key (toRawJson $value) -}}
  {{- end -}}
{{- end -}}
{{- $below -}}
{{- end }}
