// A long-lived program on librdkafka for test/suites/idle: `user producer|consumer TOPIC [NAME=VALUE...]`.
// It speaks as test/suites/idle/programs/user.mjs does. Unlike kcat, it outlives the errors that librdkafka
// reports and then repairs by itself.
#define _DEFAULT_SOURCE
#include <librdkafka/rdkafka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void fail(const char *why) {
  fprintf(stderr, "%s\n", why);
  exit(1);
}

static void delivered(rd_kafka_t *client, const rd_kafka_message_t *message, void *unused) {
  if (message->err) fail(rd_kafka_err2str(message->err));
  printf("did %.*s\n", (int)message->len, (char *)message->payload);
}

static void produce(rd_kafka_t *client, const char *topic) {
  for (char line[256]; fgets(line, sizeof line, stdin);) {
    rd_kafka_resp_err_t error =
        rd_kafka_producev(client, RD_KAFKA_V_TOPIC(topic), RD_KAFKA_V_VALUE(line, strcspn(line, "\n")),
                          RD_KAFKA_V_MSGFLAGS(RD_KAFKA_MSG_F_COPY), RD_KAFKA_V_END);
    if (error) fail(rd_kafka_err2str(error));
    rd_kafka_flush(client, -1);
  }
}

static void consume(rd_kafka_t *client, const char *topic) {
  rd_kafka_topic_partition_list_t *topics = rd_kafka_topic_partition_list_new(1);
  rd_kafka_topic_partition_list_add(topics, topic, RD_KAFKA_PARTITION_UA);
  rd_kafka_poll_set_consumer(client);
  rd_kafka_subscribe(client, topics);
  for (;;) {
    rd_kafka_message_t *message = rd_kafka_consumer_poll(client, 1000);
    if (!message) continue;
    if (message->err == RD_KAFKA_RESP_ERR__FATAL) fail(rd_kafka_message_errstr(message));
    if (message->err) fprintf(stderr, "%s\n", rd_kafka_message_errstr(message));
    else printf("got %.*s\n", (int)message->len, (char *)message->payload);
    rd_kafka_message_destroy(message);
  }
}

int main(int count, char **words) {
  char why[512];
  int is_producer = strcmp(words[1], "producer") == 0;
  rd_kafka_conf_t *settings = rd_kafka_conf_new();
  for (int nth = 3; nth < count; nth++) {
    char *name = strsep(&words[nth], "=");
    if (rd_kafka_conf_set(settings, name, words[nth], why, sizeof why) != RD_KAFKA_CONF_OK) fail(why);
  }
  if (is_producer) rd_kafka_conf_set_dr_msg_cb(settings, delivered);
  rd_kafka_t *client = rd_kafka_new(is_producer ? RD_KAFKA_PRODUCER : RD_KAFKA_CONSUMER, settings, why, sizeof why);
  if (!client) fail(why);
  setlinebuf(stdout);
  (is_producer ? produce : consume)(client, words[2]);
}
