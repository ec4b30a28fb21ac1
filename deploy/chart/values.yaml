# Each machine of `nodes` carries one node of Banyan with the machine's own network. `helm install banyan . -f my-values.yaml`,
# after: kubectl create secret generic banyan-cluster --from-literal=key=$(openssl rand -hex 32)
# The chart needs Helm 3.17 or later.
image:
  repository: banyan
  tag: ""                      # left out: the chart's version
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Three survive the loss of one. An id is one disk's for ever: a machine that replaces another gets the next free id.
nodes: []
# - id: 1
#   machine: worker-a          # its label kubernetes.io/hostname
#   address: 192.0.2.1         # IPv4 or IPv6: where SIP, media and the other nodes reach it
#   advertise: 203.0.113.1     # behind 1:1 NAT: the public address, for SIP and SDP
#   settings: ""               # as `settings` below, for this node alone
#   hooksConf: ""              # as `hooksConf` below, and after it

# Addresses that move between the nodes with their calls. Pods that carry them run as root, with the right to set addresses.
# Each takes the keys of [[home]] in docs/reference/settings.md, such as advertise, hook and hook_timeout.
homes: []
# - name: ams-1
#   address: 192.0.2.10/32
#   interface: eth0
#   spread: nodes              # all nodes carry its calls: docs/operate/scale-out.md. Left out: only its holder

# Set this when existing pods become root. It adds the capability DAC_OVERRIDE, so that they can open their earlier files.
ranWithoutRoot: false

# Settings of the hooks in /usr/lib/banyan/hooks, as /etc/banyan/hooks.conf: docs/operate/clouds.md. Put tokens into `env`, from a Secret.
# The default image has no shell, so these hooks and any other script need an `image` from deploy/hooks.Containerfile.
hooksConf: ""

# Digest realm and the domain of URIs.
domain: localhost

# The Secret with the nodes' common `key`.
clusterSecret: banyan-cluster
# The entries of that Secret that are `cluster.secret_file` and `secondary_secret_file`. To replace the secret, add the new one as a
# further entry, and change these in the rounds of docs/operate/keys.md.
clusterSecretKey: key
secondarySecretKey: ""

# A Secret of the type kubernetes.io/tls. Nodes and homes then serve SIP over TLS at port 5061.
tlsSecret: ""
# The same with a certificate that `settings` names, such as by [sip.tls.acme].
tlsListen: false

# A Secret with the API's `token`. The API and /metrics then listen at port 8080 of all the machine's addresses, not only on loopback.
apiTokenSecret: ""

# A PodMonitor for the Prometheus Operator.
podMonitor:
  tokenSecret: ""              # a Secret with the `token` that Prometheus sends; left out: no PodMonitor
  labels: {}                   # those by which Prometheus selects its monitors
  tlsConfig: {}                # with `tls = true` in [http]: such as { serverName: sip.example.net }

# A PersistentVolumeClaim with ReadWriteMany, which all nodes mount at /srv/recordings. Name that as `directory` of [recording]
# in `settings`.
recordingsClaim: ""

# Further files, each Secret or ConfigMap as the folder /etc/banyan/NAME.
mounts: []
# - { name: stir, secret: stir-key }
# - { name: hooks, configMap: banyan-hooks, executable: true }   # hooks of your own; see `hooksConf` for the image

# Further environment variables, as in a container's `env`.
env: []

# Of the volume of each node: a disk that stays with the machine.
storage:
  className: ""                # left out: the cluster's own
  size: 20Gi

# How long calls may go on before a pod ends, in seconds.
drainSeconds: 3600

resources: {}

# TOML for each node file: any table of docs/reference/settings.md. Its keys replace the chart's.
settings: ""
