# As for Confluent's image with ZooKeeper: no list of listeners, a named volume, and an init container
# that waits in a loop.
services:
  kafka:
    image: cairn
    hostname: kafka
    ports: ["9092:9092"]
    environment:
      KAFKA_BROKER_ID: 1
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:29092,PLAINTEXT_HOST://localhost:9092
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_LOG_RETENTION_HOURS: 48
      KAFKA_HEAP_OPTS: -Xmx512M
    volumes: ["records:/var/lib/kafka/data"]
    healthcheck:
      test: nc -z localhost 9092 || exit 1
      interval: 5s
      retries: 30

  init:
    image: cairn
    depends_on:
      kafka: { condition: service_healthy }
    entrypoint: ["/bin/sh", "-c"]
    command:
      - |
        until kafka-topics --bootstrap-server kafka:29092 --list > /dev/null; do sleep 1; done
        kafka-topics --bootstrap-server kafka:29092 --create --if-not-exists --topic orders --partitions 3 --replication-factor 1

  client:
    extends: { file: client.yaml, service: kcat }
    entrypoint: [kcat, -b, "kafka:29092"]

volumes:
  records:
