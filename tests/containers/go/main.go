// Starts the image with Testcontainers, prints its address, and stops it at the end of standard input.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"

	"github.com/testcontainers/testcontainers-go/modules/kafka"
)

func main() {
	ctx := context.Background()
	container, err := kafka.Run(ctx, os.Args[1], kafka.WithClusterID("any-text"))
	if err != nil {
		log.Fatal(err)
	}
	defer container.Terminate(ctx)
	brokers, err := container.Brokers(ctx)
	if err != nil {
		log.Panic(err)
	}
	fmt.Println(brokers[0])
	io.Copy(io.Discard, os.Stdin)
}
