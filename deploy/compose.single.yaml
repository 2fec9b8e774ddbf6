# One node in place of Kafka, for development and CI. It has no TLS, and everyone may do everything.
# Other services reach it at kafka:19092, and programs on this machine at localhost:9092.
services:
  kafka:
    image: cairn
    hostname: kafka
    ports: ["127.0.0.1:9092:9092"]
    environment:
      CAIRN_BOOTSTRAP: "true"
      CAIRN_ALLOW_EVERYONE: "true"
      CAIRN_TOPICS: orders:3,prices:1:cleanup=compact
      CAIRN_KAFKA_AUTO_CREATE_TOPICS: "true"
      CAIRN_KAFKA_LISTENERS: INSIDE://:19092,OUTSIDE://:9092
      CAIRN_KAFKA_ADVERTISED_LISTENERS: INSIDE://kafka:19092,OUTSIDE://localhost:9092
      CAIRN_KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT
    healthcheck:
      test: [CMD, wget, -q, -Y, "off", -O, "-", "http://127.0.0.1:9464/readyz"]
      start_period: 5m
      start_interval: 1s
