# Three nodes and three virtual IPs on one machine, to see how calls outlive a node. In this folder:
#
#   openssl rand -hex 32 > cluster.key && chmod 600 cluster.key
#   docker compose up --detach                                  # or podman-compose 1.1
#   docker compose exec node-1 banyan node status
#
# The addresses are those of a network that only this machine sees. For others to call them, make that network one of
# driver `macvlan` with your own addresses, here and in the node files.
x-node: &node
  image: banyan:0.7.0
  restart: unless-stopped
  # Calls go to the other nodes, or end, before a node does.
  stop_grace_period: 1h
  read_only: true
  # Virtual IPs are put onto eth0 and announced, and the kernel forwards RTP. For that a process in a container must be root.
  user: "0:0"
  cap_drop: [ALL]
  cap_add: [NET_ADMIN, NET_RAW, NET_BIND_SERVICE, DAC_OVERRIDE, BPF]

services:
  node-1:
    <<: *node
    networks:
      sip:
        ipv4_address: 198.51.100.11
    volumes:
      - ./node-1.toml:/etc/banyan/node.toml:ro
      - ./cluster.key:/etc/banyan/cluster.key:ro
      - node-1:/data
  node-2:
    <<: *node
    networks:
      sip:
        ipv4_address: 198.51.100.12
    volumes:
      - ./node-2.toml:/etc/banyan/node.toml:ro
      - ./cluster.key:/etc/banyan/cluster.key:ro
      - node-2:/data
  node-3:
    <<: *node
    networks:
      sip:
        ipv4_address: 198.51.100.13
    volumes:
      - ./node-3.toml:/etc/banyan/node.toml:ro
      - ./cluster.key:/etc/banyan/cluster.key:ro
      - node-3:/data

networks:
  sip:
    ipam:
      config:
        - subnet: 198.51.100.0/24

volumes:
  node-1:
  node-2:
  node-3:
