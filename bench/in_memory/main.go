// Command in_memory runs franz-go's kfake on the given loopback ports: one broker for each port, in one process.
// The brokers keep batches in memory and replicate nothing, so a client's rate with them shows the client's own limit.
package main

import (
	"log"
	"os"
	"strconv"

	"github.com/twmb/franz-go/pkg/kfake"
)

func main() {
	var ports []int
	for _, word := range os.Args[1:] {
		port, err := strconv.Atoi(word)
		if err != nil {
			log.Fatal(err)
		}
		ports = append(ports, port)
	}
	if _, err := kfake.NewCluster(kfake.Ports(ports...)); err != nil {
		log.Fatal(err)
	}
	select {}
}
