// Prints "PARTITION,OFFSET,TIME" for each record of a topic, until its input ends. This version of
// franz-go reads a record's time delta as 32 bits.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(os.Args[1], ",")...), kgo.ConsumeTopics(os.Args[2]))
	if err != nil {
		log.Fatal(err)
	}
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
			fmt.Printf("%d,%d,%d\n", r.Partition, r.Offset, r.Timestamp.UnixMilli())
		})
	}
}
