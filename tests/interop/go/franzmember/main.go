// Command franzmember is franz-go as a member of a consumer group, with its cooperative assignor.
package main

import (
	"context"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"blumfeld/interop/lines"
)

func main() {
	bootstrap, topic, group, instance := lines.MemberArgs()
	printer := &lines.EventPrinter{}
	revoked := func(_ context.Context, _ *kgo.Client, gone map[string][]int32) { printer.Revoked(gone[topic]) }
	options := []kgo.Opt{
		kgo.SeedBrokers(strings.Split(bootstrap, ",")...),
		kgo.ConsumerGroup(group),
		kgo.ConsumeTopics(topic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.SessionTimeout(lines.SessionTimeout(instance)),
		kgo.HeartbeatInterval(lines.HeartbeatInterval),
		kgo.DisableAutoCommit(),
		kgo.BlockRebalanceOnPoll(),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, added map[string][]int32) {
			printer.Assigned(added[topic])
		}),
		kgo.OnPartitionsRevoked(revoked),
		kgo.OnPartitionsLost(revoked),
	}
	if os.Getenv("GROUP_PROTOCOL") == "consumer" {
		options = append(options, kgo.ServerSideBalancer())
	}
	if instance != "" {
		options = append(options, kgo.InstanceID(instance))
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		panic(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		lines.WaitForEnd()
		cancel()
	}()
	for ctx.Err() == nil {
		fetches := client.PollRecords(ctx, lines.RecordsMax)
		consume(client, fetches, printer)
		client.AllowRebalance()
	}
	client.CloseAllowingRebalance()
}

func consume(client *kgo.Client, fetches kgo.Fetches, printer *lines.EventPrinter) {
	records := fetches.Records()
	for _, record := range records {
		printer.Record(record.Partition, record.Offset, record.Value)
	}
	if len(records) == 0 {
		return
	}
	if err := client.CommitRecords(context.Background(), records...); err != nil {
		printer.Refused(err)
		return
	}
	next := map[int32]int64{}
	for _, record := range records {
		next[record.Partition] = record.Offset + 1
	}
	for partition, offset := range next {
		printer.Committed(partition, offset)
	}
}
