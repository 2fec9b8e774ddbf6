# Three nodes on one machine, with certificates: docker compose --file deploy/compose.yaml up --wait
# Kafka clients with a certificate reach them at n1:9092 inside the network, and at localhost:19092
# from this machine. compose.single.yaml has one node without certificates.
name: cairn

x-node: &node
  image: cairn
  pull_policy: never
  depends_on:
    certs:
      condition: service_completed_successfully
  environment: &environment
    CAIRN_CERTS_DIR: /certs
    CAIRN_BIND_ADDR: 0.0.0.0
    CAIRN_PEERS: n1=n1:8400,n2=n2:8400,n3=n3:8400
    CAIRN_TOPICS: orders:3
    CAIRN_KAFKA_LISTENERS: INSIDE://:9092,OUTSIDE://:9094
    CAIRN_KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INSIDE:SSL,OUTSIDE:SSL
  healthcheck:
    test: [CMD, wget, -q, -Y, "off", -O, "-", "http://127.0.0.1:9464/readyz"]
    interval: 5s
    start_period: 5m
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: unless-stopped
  stop_grace_period: 30s
  ulimits:
    nofile: 65536

services:
  certs:
    image: cairn
    # Only one service builds the image: several builds of one tag collide.
    build:
      context: ..
      dockerfile: deploy/Dockerfile
    command: [certs, cluster, n1, n2, n3, --dir, /certs]
    network_mode: none
    read_only: true
    volumes: ["certs:/certs"]

  n1:
    <<: *node
    hostname: n1
    ports: ["127.0.0.1:19092:9094"]
    environment:
      <<: *environment
      CAIRN_KAFKA_ADVERTISED_LISTENERS: OUTSIDE://localhost:19092
    volumes: ["certs:/certs:ro", "n1:/data"]

  n2:
    <<: *node
    hostname: n2
    ports: ["127.0.0.1:19093:9094"]
    environment:
      <<: *environment
      CAIRN_KAFKA_ADVERTISED_LISTENERS: OUTSIDE://localhost:19093
    volumes: ["certs:/certs:ro", "n2:/data"]

  n3:
    <<: *node
    hostname: n3
    ports: ["127.0.0.1:19094:9094"]
    environment:
      <<: *environment
      CAIRN_KAFKA_ADVERTISED_LISTENERS: OUTSIDE://localhost:19094
    volumes: ["certs:/certs:ro", "n3:/data"]

volumes:
  certs:
  n1:
  n2:
  n3:
