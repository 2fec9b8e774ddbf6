// Starts the image through Testcontainers' Kafka module, prints the broker's address, and stops it when
// the input ends.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/testcontainers/testcontainers-go/modules/kafka"
	"github.com/testcontainers/testcontainers-go/wait"
)

func main() {
	ctx := context.Background()
	container, err := kafka.Run(ctx, "cairn")
	// The module waits a fixed minute for this line, which an emulated guest on a busy machine can exceed.
	if errors.Is(err, context.DeadlineExceeded) && container != nil {
		line := wait.ForLog("Transitioning from RECOVERY to RUNNING")
		err = line.WithStartupTimeout(15*time.Minute).WaitUntilReady(ctx, container)
	}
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
