# As for Apache's image with KRaft: a controller's listener, tools with their paths, and a log directory.
services:
  broker:
    image: cairn
    ports: ["9092:9092"]
    environment:
      CLUSTER_ID: 4L6g3nShT-eMCtK--X86sw
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@broker:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: QUORUM
      KAFKA_LISTENERS: APPS://broker:19092,HOST://0.0.0.0:9092,QUORUM://:9093
      KAFKA_ADVERTISED_LISTENERS: APPS://broker:19092,HOST://localhost:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: APPS:PLAINTEXT,HOST:PLAINTEXT,QUORUM:PLAINTEXT
      KAFKA_AUTO_CREATE_TOPICS_ENABLE: "false"
      KAFKA_LOG_DIRS: /tmp/kraft-combined-logs
    volumes: ["records:/tmp/kraft-combined-logs"]
    healthcheck:
      test: [CMD, /opt/kafka/bin/kafka-broker-api-versions.sh, --bootstrap-server, "localhost:9092"]
      interval: 10s
      retries: 15

  init:
    image: cairn
    depends_on:
      broker: { condition: service_healthy }
    command: /opt/kafka/bin/kafka-topics.sh --bootstrap-server broker:19092 --create --if-not-exists --topic orders --partitions 3 --config retention.ms=-1

  client:
    extends: { file: client.yaml, service: kcat }
    entrypoint: [kcat, -b, "broker:19092"]

volumes:
  records:
