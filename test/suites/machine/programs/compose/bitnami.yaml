# As for Bitnami's image: its prefix, a list of variables, and a folder of the host that belongs to its user.
services:
  kafka:
    image: cairn
    user: "1001"
    ports: ["9092:9094"]
    environment:
      - ALLOW_PLAINTEXT_LISTENER=yes
      - KAFKA_CFG_NODE_ID=0
      - KAFKA_CFG_PROCESS_ROLES=controller,broker
      - KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=0@kafka:9093
      - KAFKA_CFG_CONTROLLER_LISTENER_NAMES=CONTROLLER
      - KAFKA_CFG_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093,EXTERNAL://:9094
      - KAFKA_CFG_ADVERTISED_LISTENERS=PLAINTEXT://kafka:9092,EXTERNAL://localhost:9092
      - KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,EXTERNAL:PLAINTEXT,PLAINTEXT:PLAINTEXT
      - KAFKA_CFG_NUM_PARTITIONS=3
    volumes: ["/srv/bitnami:/bitnami/kafka"]
    healthcheck:
      test: [CMD-SHELL, "kafka-topics.sh --list --bootstrap-server 127.0.0.1:9092 || exit 1"]
      interval: 10s
      retries: 15

  init:
    image: cairn
    depends_on:
      kafka: { condition: service_healthy }
    command: >
      bash -ec 'for topic in orders refunds; do
        /opt/bitnami/kafka/bin/kafka-topics.sh --bootstrap-server kafka:9092 --create --if-not-exists --topic $$topic;
      done'

  client:
    extends: { file: client.yaml, service: kcat }
    entrypoint: [kcat, -b, "kafka:9092"]
