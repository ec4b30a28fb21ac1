# Three machines with two virtual IPs: what the chart is tried with.
nodes:
  - { id: 1, machine: worker-a, address: 198.51.100.11 }
  - { id: 2, machine: worker-b, address: 198.51.100.12 }
  - { id: 3, machine: worker-c, address: 198.51.100.13 }
homes:
  - { name: ams-1, address: 198.51.100.21/32, interface: eth0 }
  - { name: ams-2, address: 198.51.100.22/32, interface: eth0 }
domain: sip.example.net
storage:
  className: local-path
settings: |
  [records]
  keep_days = 90
