// The modes "read" and "group" of ../README.md, with Sarama. A group has the default settings.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"

	"github.com/IBM/sarama"
)

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func show(message *sarama.ConsumerMessage) {
	fmt.Printf("%d,%d,%d,%s,%s\n", message.Partition, message.Offset, message.Timestamp.UnixMilli(), message.Key, message.Value)
}

func readCommitted(brokers []string, topic string, start string) {
	offset, err := strconv.ParseInt(start, 10, 64)
	must(err)
	config := sarama.NewConfig()
	config.Consumer.IsolationLevel = sarama.ReadCommitted
	consumer, err := sarama.NewConsumer(brokers, config)
	must(err)
	partition, err := consumer.ConsumePartition(topic, 0, offset)
	must(err)
	for message := range partition.Messages() {
		show(message)
	}
}

type printer struct{}

func (printer) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (printer) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (printer) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		show(message)
		session.MarkMessage(message, "")
	}
	return nil
}

func main() {
	brokers, topic := strings.Split(os.Args[2], ","), os.Args[3]
	if os.Args[1] == "read" {
		readCommitted(brokers, topic, os.Args[5])
		return
	}
	group, err := sarama.NewConsumerGroup(brokers, topic, sarama.NewConfig())
	must(err)
	must(group.Consume(context.Background(), []string{topic}, printer{}))
}
