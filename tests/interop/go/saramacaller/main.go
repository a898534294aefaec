// Command saramacaller makes the calls of callers.py with sarama.
package main

import (
	"context"
	"errors"
	"os"
	"strings"
	"time"

	"github.com/IBM/sarama"

	"blumfeld/interop/lines"
)

// handler commits each record, and signals that unless an earlier signal is still unread.
type handler chan error

func (handler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (handler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (h handler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		session.MarkMessage(message, "")
		session.Commit()
		select {
		case h <- nil:
		default:
		}
	}
	return nil
}

func config(transactionalID string) *sarama.Config {
	config := sarama.NewConfig()
	config.Version = sarama.MaxVersion
	config.Producer.Return.Successes = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Partitioner = sarama.NewManualPartitioner
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	if transactionalID != "" {
		config.Producer.Transaction.ID = transactionalID
		config.Producer.Idempotent = true
		config.Net.MaxOpenRequests = 1
	}
	return config
}

func record(topic string, partition int32) *sarama.ProducerMessage {
	return &sarama.ProducerMessage{Topic: topic, Partition: partition, Value: sarama.StringEncoder("x")}
}

func commit(job sarama.SyncProducer, name string) error {
	if err := job.BeginTxn(); err != nil {
		return err
	}
	if _, _, err := job.SendMessage(record("output", 0)); err != nil {
		return err
	}
	offsets := map[string][]*sarama.PartitionOffsetMetadata{name: {{Partition: 0, Offset: 1}}}
	if err := job.AddOffsetsToTxn(offsets, name+"-job"); err != nil {
		return err
	}
	return job.CommitTxn()
}

func main() {
	servers, name := strings.Split(os.Args[1], ","), os.Args[2]
	writing := config("")
	if os.Getenv("IDEMPOTENT") != "" {
		writing.Producer.Idempotent, writing.Net.MaxOpenRequests = true, 1
	}
	if os.Getenv("ONE_RETRY") != "" {
		writing.Producer.Retry.Max = 1
	}
	producer := lines.Must(sarama.NewSyncProducer(servers, writing))
	admin := lines.Must(sarama.NewClusterAdmin(servers, config("")))
	member, consumed := lines.Must(sarama.NewConsumerGroup(servers, name, config(""))), make(handler, 1)
	go func() {
		for {
			if err := member.Consume(context.Background(), []string{name}, consumed); err != nil {
				consumed <- err
				time.Sleep(time.Second)
			}
		}
	}()
	var job sarama.SyncProducer
	lines.ServeCalls(map[string]func() error{
		"produce": func() error { return producer.SendMessages([]*sarama.ProducerMessage{record(name, 0), record(name, 1)}) },
		"miss":    func() error { return producer.SendMessages([]*sarama.ProducerMessage{record("missing", 0)}) },
		"consume": func() error { return <-consumed },
		"transact": func() (err error) {
			if job == nil {
				if job, err = sarama.NewSyncProducer(servers, config(name)); err != nil {
					job = nil
					return err
				}
			}
			if err = commit(job, name); err != nil {
				go job.Close()
				job = nil
			}
			return err
		},
		"administer": func() error {
			_, topicsErr := admin.ListTopics()
			_, _, brokersErr := admin.DescribeCluster()
			return errors.Join(topicsErr, brokersErr)
		},
	})
}
