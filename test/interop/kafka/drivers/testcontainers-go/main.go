// Starts the image through Testcontainers' Kafka module, prints the broker's address, and stops it when
// the input ends.
package main

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/testcontainers/testcontainers-go/modules/kafka"
)

func main() {
	ctx := context.Background()
	container, err := kafka.Run(ctx, "cairn")
	check(err)
	brokers, err := container.Brokers(ctx)
	check(err)
	fmt.Println("broker", brokers[0])
	_, err = io.ReadAll(os.Stdin)
	check(err)
	check(container.Terminate(ctx))
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
