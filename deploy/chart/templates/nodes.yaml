{{- $mounts := default list .Values.mounts }}
{{- range $name, $secret := dict "tls" .Values.tlsSecret "api" .Values.apiTokenSecret }}
{{- if $secret }}{{ $mounts = append $mounts (dict "name" $name "secret" $secret) }}{{ end }}
{{- end }}
{{- range .Values.nodes }}
{{- $file := include "banyan.file" (dict "root" $ "node" .) | fromToml }}
{{- $api := dig "http" "listen" "127.0.0.1:8080" $file }}
{{- $port := splitList ":" $api | last }}
{{- $host := trimSuffix (printf ":%s" $port) $api | trimAll "[]" }}
{{- $host = get (dict "0.0.0.0" "127.0.0.1" "::" "::1") $host | default $host }}
{{- $scheme := ternary "https" "http" (dig "http" "tls" false $file) }}
{{- $hooks := list (dig "sip" "tls" "acme" "hook" "" $file) }}
{{- range $file.home }}{{ $hooks = append $hooks .hook }}{{ end }}
{{- $hooks = compact $hooks }}
{{- range $hooks }}
{{- if and (hasPrefix "/usr/lib/banyan/hooks/" .) (eq $.Values.image.repository "banyan") (not $.Values.image.tag) }}
{{- fail (printf "the default image has neither %s nor a shell: build deploy/hooks.Containerfile, and name that in `image`" .) }}
{{- end }}
{{- end }}
{{- $hooksConf := include "banyan.hooksConf" (dict "root" $ "node" .) }}
{{- $setsHomeVariable := false }}
{{- range $.Values.env }}{{ $setsHomeVariable = or $setsHomeVariable (eq .name "HOME") }}{{ end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $.Release.Name }}-{{ int .id }}
  labels:
    {{- include "banyan.labels" $ | nindent 4 }}
    banyan/node: "{{ int .id }}"
spec:
  replicas: 1
  serviceName: {{ $.Release.Name }}
  selector:
    matchLabels:
      {{- include "banyan.labels" $ | nindent 6 }}
      banyan/node: "{{ int .id }}"
  # Whoever upgrades deletes one pod after the other, so that each can give its calls to the next.
  updateStrategy:
    type: OnDelete
  template:
    metadata:
      labels:
        {{- include "banyan.labels" $ | nindent 8 }}
        banyan/node: "{{ int .id }}"
    spec:
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      nodeSelector:
        kubernetes.io/hostname: {{ .machine | quote }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ int $.Values.drainSeconds }}
      {{- with $.Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        fsGroup: 10001
        # Otherwise each start visits every recording.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: banyan
          image: "{{ $.Values.image.repository }}:{{ $.Values.image.tag | default $.Chart.AppVersion }}"
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          args: [server, --config, /etc/banyan/node.toml, --drain, "{{ int $.Values.drainSeconds }}"]
          workingDir: /data
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            {{- $kernel := dig "media" "kernel" "auto" $file }}
            {{- if or $file.home (eq $kernel "on") }}
            # A process in a container may set addresses and load eBPF only as root.
            runAsUser: 0
            capabilities:
              drop: [ALL]
              add: [{{ if $.Values.ranWithoutRoot }}DAC_OVERRIDE, {{ end }}NET_ADMIN{{ if $file.home }}, NET_RAW, NET_BIND_SERVICE{{ end }}{{ if ne $kernel "off" }}, BPF{{ end }}]
            {{- else }}
            runAsNonRoot: true
            runAsUser: 10001
            capabilities:
              drop: [ALL]
            {{- end }}
          env:
            # For `kubectl exec`.
            - name: BANYAN_ENDPOINT
              value: "{{ $scheme }}://{{ include "banyan.host" $host }}:{{ $port }}"
            {{- with $.Values.apiTokenSecret }}
            - name: BANYAN_TOKEN
              valueFrom:
                secretKeyRef: { name: {{ quote . }}, key: token }
            {{- end }}
            {{- if and $hooks (not $setsHomeVariable) }}
            # Hooks keep their locks there, and clients their caches.
            - name: HOME
              value: /tmp
            {{- end }}
            {{- with $.Values.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- if $.Values.apiTokenSecret }}
          ports:
            - { name: http, containerPort: {{ $port }} }
          {{- end }}
          livenessProbe:
            httpGet: { host: {{ quote $host }}, port: {{ $port }}, scheme: {{ upper $scheme }}, path: /livez }
            periodSeconds: 5
            failureThreshold: 6
            # A hung node can't drain, so the kubelet must not wait for the pod's grace period.
            terminationGracePeriodSeconds: 10
          readinessProbe:
            httpGet: { host: {{ quote $host }}, port: {{ $port }}, scheme: {{ upper $scheme }}, path: /readyz }
            periodSeconds: 5
          {{- with $.Values.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - name: data
              mountPath: /data
            - name: files
              mountPath: /etc/banyan/node.toml
              subPath: node-{{ int .id }}.toml
            - name: secret
              mountPath: /etc/banyan/secret
            {{- if $hooks }}
            - name: tmp
              mountPath: /tmp
            {{- end }}
            {{- if $hooksConf }}
            - name: files
              mountPath: /etc/banyan/hooks.conf
              subPath: hooks-{{ int .id }}.conf
            {{- end }}
            {{- range $mounts }}
            - name: mount-{{ .name }}
              mountPath: /etc/banyan/{{ .name }}
              readOnly: true
            {{- end }}
            {{- if $.Values.recordingsClaim }}
            - name: recordings
              mountPath: /srv/recordings
            {{- end }}
      volumes:
        {{- with $.Values.recordingsClaim }}
        - name: recordings
          persistentVolumeClaim:
            claimName: {{ quote . }}
        {{- end }}
        - name: files
          configMap:
            name: {{ $.Release.Name }}-files
        - name: secret
          secret:
            secretName: {{ $.Values.clusterSecret }}
            defaultMode: 0440
        {{- if $hooks }}
        - name: tmp
          emptyDir: {}
        {{- end }}
        {{- range $mounts }}
        - name: mount-{{ .name }}
          {{- if .secret }}
          secret:
            secretName: {{ quote .secret }}
          {{- else }}
          configMap:
            name: {{ required "each of `mounts` needs a `secret` or a `configMap`" .configMap | quote }}
          {{- end }}
            defaultMode: {{ if .executable }}0550{{ else }}0440{{ end }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $.Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ $.Values.storage.size }}
{{- end }}
