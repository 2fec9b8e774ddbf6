package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var mode, brokers, topic, first, second = os.Args[1], os.Args[2], os.Args[3], os.Args[4], os.Args[5]

func main() {
	switch mode {
	case "produce":
		produce()
	case "read":
		start := kgo.NewOffset().At(number(second))
		if first == "time" {
			start = kgo.NewOffset().AfterMilli(number(second))
		}
		consume(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: start}}), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	default:
		consume(groupOptions()...)
	}
}

func produce() {
	codecs := map[string]kgo.CompressionCodec{
		"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
		"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}
	options := []kgo.Opt{kgo.ProducerBatchCompression(codecs[first])}
	if acks, ok := map[string]kgo.Acks{"0": kgo.NoAck(), "1": kgo.LeaderAck()}[second]; ok {
		options = append(options, kgo.RequiredAcks(acks), kgo.DisableIdempotentWrite())
	}
	client := connect(options)
	defer client.Close()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		fields := strings.Split(lines.Text(), ",")
		client.Produce(context.Background(), &kgo.Record{
			Topic:     topic,
			Timestamp: time.UnixMilli(number(fields[0])),
			Key:       bytesOf(fields[1]),
			Value:     bytesOf(fields[2]),
			Headers:   []kgo.RecordHeader{{Key: "a", Value: []byte("1")}, {Key: "b", Value: []byte("2")}},
		}, func(_ *kgo.Record, err error) { check(err) })
	}
	check(client.Flush(context.Background()))
}

func groupOptions() []kgo.Opt {
	options := []kgo.Opt{
		kgo.ConsumerGroup(topic),
		kgo.ConsumeTopics(topic),
		kgo.HeartbeatInterval(300 * time.Millisecond),
		kgo.AutoCommitInterval(200 * time.Millisecond),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { fmt.Println("assigned") }),
	}
	if first == "eager" {
		options = append(options, kgo.Balancers(kgo.RangeBalancer()))
	}
	if second != "NULL" {
		options = append(options, kgo.InstanceID(second))
	}
	return options
}

func consume(options ...kgo.Opt) {
	client := connect(options)
	defer client.Close()
	open, cancel := context.WithCancel(context.Background())
	go func() {
		io.Copy(io.Discard, os.Stdin)
		cancel()
	}()
	for open.Err() == nil {
		fetches := client.PollFetches(open)
		fetches.EachError(func(_ string, _ int32, err error) { log.Print(err) })
		fetches.EachRecord(func(r *kgo.Record) {
			line := fmt.Sprintf("%d,%d,%d,%s,%s", r.Partition, r.Offset, r.Timestamp.UnixMilli(), textOf(r.Key), textOf(r.Value))
			for _, header := range r.Headers {
				line += fmt.Sprintf(",%s=%s", header.Key, header.Value)
			}
			fmt.Println(line)
		})
	}
}

func connect(options []kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(strings.Split(brokers, ",")...))...)
	check(err)
	return client
}

func bytesOf(text string) []byte {
	if text == "NULL" {
		return nil
	}
	return []byte(text)
}

func textOf(bytes []byte) string {
	if bytes == nil {
		return "NULL"
	}
	return string(bytes)
}

func number(text string) int64 {
	value, err := strconv.ParseInt(text, 10, 64)
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
