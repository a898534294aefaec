// A member of a share group with franz-go: franzshare BOOTSTRAP GROUP TOPIC COUNT.
//
// It releases each record at its first delivery. At the second it prints the value and accepts the record.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	seeds := kgo.SeedBrokers(strings.Split(os.Args[1], ",")...)
	client, err := kgo.NewClient(seeds, kgo.ShareGroup(os.Args[2]), kgo.ConsumeTopics(os.Args[3]))
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	for left, _ := strconv.Atoi(os.Args[4]); left > 0; {
		client.PollFetches(context.Background()).EachRecord(func(record *kgo.Record) {
			if record.DeliveryCount() == 1 {
				record.Ack(kgo.AckRelease)
				return
			}
			fmt.Println(string(record.Value))
			record.Ack(kgo.AckAccept)
			left--
		})
	}
	if err := client.FlushAcks(context.Background()); err != nil {
		log.Fatal(err)
	}
}
