# Three narwhal nodes on one Linux host, for trying out failover. They run their jobs on the host's Docker engine.
#
#   docker compose up --detach
#   docker compose exec node1 narwhal status
#
# NARWHAL_ROOT is the host directory for the nodes' data. NARWHAL_PORT1 to NARWHAL_PORT3 are their ports on loopback.

x-node: &node
  image: ${NARWHAL_IMAGE:-narwhal:latest}
  restart: unless-stopped
  init: true
  stop_grace_period: 30s
  volumes:
    - /var/run/docker.sock:/var/run/docker.sock
    # The engine mounts job directories by their host paths, so both paths must be the same.
    - ${NARWHAL_ROOT:-/var/lib/narwhal-compose}:${NARWHAL_ROOT:-/var/lib/narwhal-compose}
  healthcheck:
    test: [CMD, narwhal, status]
    interval: 5s
    start_period: 1m

x-environment: &environment
  # Clients cannot follow a redirect to the leader's address in the compose network.
  NARWHAL_FORWARD: "true"
  # The job firewall needs the host's network namespace. Docker separates the job networks from the compose network.
  NARWHAL_JOB_FIREWALL: "false"
  # The nodes join by name.
  NARWHAL_MDNS: "false"

x-joining-node: &joining-node
  <<: *node
  command: [node, --join, node1, --token-file, "${NARWHAL_ROOT:-/var/lib/narwhal-compose}/node1/join-token"]
  depends_on:
    node1: {condition: service_healthy}

services:
  node1:
    <<: *node
    hostname: node1
    ports: ["127.0.0.1:${NARWHAL_PORT1:-9797}:9797"]
    environment:
      <<: *environment
      NARWHAL_DATA_DIR: ${NARWHAL_ROOT:-/var/lib/narwhal-compose}/node1
  node2:
    <<: *joining-node
    hostname: node2
    ports: ["127.0.0.1:${NARWHAL_PORT2:-9798}:9797"]
    environment:
      <<: *environment
      NARWHAL_DATA_DIR: ${NARWHAL_ROOT:-/var/lib/narwhal-compose}/node2
  node3:
    <<: *joining-node
    hostname: node3
    ports: ["127.0.0.1:${NARWHAL_PORT3:-9799}:9797"]
    environment:
      <<: *environment
      NARWHAL_DATA_DIR: ${NARWHAL_ROOT:-/var/lib/narwhal-compose}/node3
