# Cluster of containers, for docker-compose 1.29 and docker compose 2:
#
#   docker-compose build
#   docker-compose up --scale worker=4
#
# Ports 6003 (HTTP) and 6004 (raft-client) of the introducer are published on the loopback address.
# For settings, use the environment or a file .env in this directory; see .env.example.

x-node: &node
  image: ${OUTRIGGER_IMAGE:-outrigger}
  init: true
  restart: unless-stopped
  # A node writes only to its volumes and /tmp, and needs no rights.
  read_only: true
  tmpfs: ["/tmp:exec,mode=1777"]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # More than a node needs to stop: 20 s, then its processes are killed.
  stop_grace_period: 30s
  logging:
    driver: json-file
    options: {max-size: "10m", max-file: "3"}

x-environment: &environment
  # The nodes share the cluster key. The introducer creates it at the first start.
  OUTRIGGER_KEY_FILE: /key/cluster.key
  # The published ports are on the loopback address of this machine, so clients need no token.
  OUTRIGGER_CLIENT_AUTH: ${OUTRIGGER_CLIENT_AUTH:-none}
  OUTRIGGER_LOG: ${OUTRIGGER_LOG:-}

services:
  # Creates the cluster at the first start, notes that beside the key, and accepts joins. Otherwise a normal node.
  introducer:
    <<: *node
    # Only this service builds the image.
    build:
      context: .
      args:
        OUTRIGGER_COMMIT: ${OUTRIGGER_COMMIT:-}
    command: ["introducer"]
    environment:
      <<: *environment
      # A stable name. The host name changes with each new container.
      ADVERTISE: introducer
      SEEDS: worker:6000
    volumes: ["introducer-data:/data", "cluster-key:/key"]
    ports:
      - "${OUTRIGGER_PUBLISH_HTTP:-127.0.0.1:6003}:6003"
      - "${OUTRIGGER_PUBLISH_RAFT:-127.0.0.1:6004}:6004"
    healthcheck: {test: ["CMD", "outrigger", "health", "--rollout"], interval: 1s, timeout: 3s, retries: 3, start_period: 10s}

  # Any number of nodes. They leave the cluster when they stop, and rejoin when they start.
  worker:
    <<: *node
    command: ["worker"]
    environment:
      <<: *environment
      SEEDS: introducer:6001 worker:6000
      # A flag, because member would also read the environment variable. It must leave gossip after
      # raft.
      RAFT_FLAGS: --leave-on-terminate
    # Not "service_healthy": after a stop of all nodes, the introducer needs workers for a majority.
    depends_on: [introducer]
    # All workers share this volume. Each has its own directory; see docker/start.sh.
    volumes: ["worker-data:/data", "cluster-key:/key"]
    # While all are healthy, one may be replaced.
    healthcheck: {test: ["CMD", "outrigger", "health", "--rollout"], interval: 5s, timeout: 3s, retries: 3, start_period: 10s}

volumes:
  introducer-data: {}
  worker-data: {}
  cluster-key: {}
