// Command franzcaller makes the calls of callers.py with franz-go.
package main

import (
	"context"
	"errors"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"blumfeld/interop/lines"
)

func main() {
	ctx, name := context.Background(), os.Args[2]
	with := func(options ...kgo.Opt) []kgo.Opt {
		seeds := kgo.SeedBrokers(strings.Split(os.Args[1], ",")...)
		return append(options, seeds, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	}
	record := func(topic string, partition int32) *kgo.Record {
		return &kgo.Record{Topic: topic, Partition: partition, Value: []byte("x")}
	}
	writing := with()
	if os.Getenv("ONE_RETRY") != "" {
		writing = with(kgo.RecordRetries(1))
	}
	producer := lines.Must(kgo.NewClient(writing...))
	admin := kadm.NewClient(lines.Must(kgo.NewClient(with()...)))
	consumer := lines.Must(kgo.NewClient(with(kgo.ConsumerGroup(name), kgo.ConsumeTopics(name), kgo.DisableAutoCommit())...))
	// franz-go commits offsets in a transaction only for a member of the group.
	newJob := func() *kgo.GroupTransactSession {
		return lines.Must(kgo.NewGroupTransactSession(
			with(kgo.TransactionalID(name), kgo.ConsumerGroup(name+"-job"), kgo.ConsumeTopics(name))...,
		))
	}
	job := newJob()
	// A session cannot continue after an error of Begin or End.
	replaceJobAfter := func(err error) error {
		if err != nil {
			job.Close()
			job = newJob()
		}
		return err
	}
	lines.ServeCalls(map[string]func() error{
		"produce": func() error { return producer.ProduceSync(ctx, record(name, 0), record(name, 1)).FirstErr() },
		"miss":    func() error { return producer.ProduceSync(ctx, record("missing", 0)).FirstErr() },
		"consume": func() error {
			if err := consumer.PollFetches(ctx).Err(); err != nil {
				return err
			}
			return consumer.CommitUncommittedOffsets(ctx)
		},
		"transact": func() error {
			if err := job.PollFetches(ctx).Err(); err != nil {
				return err
			}
			if err := replaceJobAfter(job.Begin()); err != nil {
				return err
			}
			sendErr := job.ProduceSync(ctx, record("output", 0)).FirstErr()
			committed, err := job.End(ctx, sendErr == nil)
			replaceJobAfter(err)
			if !committed {
				return errors.Join(errors.New("aborted"), sendErr, err)
			}
			return err
		},
		"administer": func() error {
			_, topicsErr := admin.ListTopics(ctx)
			_, brokersErr := admin.BrokerMetadata(ctx)
			return errors.Join(topicsErr, brokersErr)
		},
	})
}
