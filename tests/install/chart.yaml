# Values for the tests of the chart: every option, over IPv4 behind NAT and over IPv6.
nodes:
  - id: 1
    machine: a
    address: 10.0.0.1
    advertise: 203.0.113.1
    hooksConf: AWS_ENI=eni-1
    settings: |
      [sip]
      advertise = "sip-1.example.net"
      [trace]
      bytes = 0
  - { id: 2, machine: b, address: "2001:db8::2", advertise: "2001:db8:1::2" }
homes:
  - { name: one, address: 10.0.0.21/32, hook: /etc/banyan/hooks/move, hook_timeout: 90s, advertise: 203.0.113.21, nodes: [1] }
hooksConf: |
  AWS_REGION=eu-west-1
tlsSecret: sip-certificate
apiTokenSecret: api-token
podMonitor: { tokenSecret: read-token, labels: { release: prometheus } }
recordingsClaim: calls
mounts:
  - { name: stir, secret: stir-key }
  - { name: hooks, configMap: hooks, executable: true }
env:
  - { name: HTTPS_PROXY, value: "http://proxy.example.net:3128" }
settings: |
  [sip]
  unknown_sources = "reject"
  [cluster]
  detect = "2s"
  [trace]
  bytes = 67108864
