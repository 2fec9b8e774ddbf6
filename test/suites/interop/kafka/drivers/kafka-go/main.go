// The modes "read" and "group" of ../README.md, with the Reader of kafka-go.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"strconv"
	"strings"

	"github.com/segmentio/kafka-go"
)

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	mode, topic := os.Args[1], os.Args[3]
	config := kafka.ReaderConfig{Brokers: strings.Split(os.Args[2], ","), Topic: topic}
	if mode == "group" {
		config.GroupID = topic
	}
	reader := kafka.NewReader(config)
	if mode == "read" {
		offset, err := strconv.ParseInt(os.Args[5], 10, 64)
		must(err)
		must(reader.SetOffset(offset))
	}
	go func() {
		io.Copy(io.Discard, os.Stdin)
		must(reader.Close())
	}()
	for {
		message, err := reader.ReadMessage(context.Background())
		if errors.Is(err, io.EOF) {
			return
		}
		must(err)
		fmt.Printf("%d,%d,%d,%s,%s\n", message.Partition, message.Offset, message.Time.UnixMilli(), message.Key, message.Value)
	}
}
