// The clients of the workloads of whole.py, which also fetch, commit and use transactions: franz-go without linger.
// It ends with status 1 if an operation fails.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var (
	load    = flag.String("load", "", "replay, jobs, commits, readers, callers, producers or requests")
	output  = flag.String("output", "", "a second existing topic, for results and replies")
	clients = flag.Int("clients", 1, "how many clients work at the same time")
)

const (
	partitions = 6
	// The one-record batches of a replay.
	replayed = 30_000
	// The records of a transaction, and the records a second that readers follow.
	transactionRecords = 10
	followedRate       = 200
	// More input than a client processes in a run.
	inputRecords = 120_000
)

var (
	background = context.Background()
	pool       []kgo.Record
	taken      atomic.Int64
)

// An operation does one unit of work, and returns the time that counts for it.
type operation func() time.Duration

// A load connects its clients, and returns the operation that each of them repeats.
var loads = map[string]func() []operation{
	"replay": replay, "jobs": jobs, "commits": commits, "readers": readers,
	"callers": callers, "producers": producers, "requests": requests,
}

// Set by a load that has work beside its operations.
var beside = func() {}

func main() {
	flag.Parse()
	prepare, found := loads[*load]
	if !found {
		log.Fatalf("there is no load %q", *load)
	}
	pool = makeRecords()
	operations := prepare()
	times := make([][]time.Duration, len(operations))
	seconds := timed(func() {
		over := startTimer()
		go beside()
		together(len(operations), func(at int) {
			for !over.Load() {
				times[at] = append(times[at], operations[at]())
			}
		})
	})
	all := slices.Concat(times...)
	slices.Sort(all)
	report(map[string]any{"count": len(all), "seconds": seconds, "median_ms": all[len(all)/2].Seconds() * 1000})
}

// replay: a new client reads a topic of one-record batches from the beginning.
func replay() []operation {
	const writers = 20
	together(writers, func(int) {
		client := writer(*topic)
		defer client.Close()
		for range replayed / partitions / writers {
			write(client, partitions)
		}
	})
	return each(func(int) operation {
		return timing(func() {
			client := connect(kgo.ConsumeTopics(*topic))
			defer client.Close()
			for read := 0; read < replayed; {
				read += len(poll(client, -1))
			}
		})
	})
}

// jobs: each client, in a group of its own, writes the results of ten records and its offsets in one transaction.
func jobs() []operation {
	writeInput()
	return each(func(at int) operation {
		name := fmt.Sprint(*topic, "-", at)
		options := append(writerOptions(*output), groupOptions(name)...)
		options = append(options, kgo.TransactionalID(name), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		// After CONCURRENT_TRANSACTIONS, franz-go retries with its next metadata, by default five seconds after the last.
		options = append(options, kgo.MetadataMinAge(20*time.Millisecond))
		session, err := kgo.NewGroupTransactSession(withConnection(options)...)
		check(err)
		return func() time.Duration {
			var input []*kgo.Record
			for len(input) < transactionRecords {
				fetches := session.PollRecords(background, transactionRecords-len(input))
				check(fetches.Err())
				input = append(input, fetches.Records()...)
			}
			began := time.Now()
			check(session.Begin())
			for number, record := range input {
				result := &kgo.Record{Key: record.Key, Value: record.Value, Partition: int32(number % partitions)}
				session.Produce(background, result, func(_ *kgo.Record, err error) { check(err) })
			}
			committed, err := session.End(background, kgo.TryCommit)
			check(err)
			if !committed {
				log.Fatal("a transaction was aborted")
			}
			return time.Since(began)
		}
	})
}

// commits: each client, in a group of its own, commits after each record.
func commits() []operation {
	writeInput()
	return each(func(at int) operation {
		client := connect(append(groupOptions(fmt.Sprint(*topic, "-", at)), kgo.DisableAutoCommit())...)
		return timing(func() { check(client.CommitRecords(background, poll(client, 1)...)) })
	})
}

// readers: all clients follow one producer. The time of a delivery counts from the record's scheduled send time.
func readers() []operation {
	producer := writer(*topic)
	write(producer, partitions)
	var began atomic.Pointer[time.Time]
	due := func(number int64) time.Time {
		return began.Load().Add(time.Duration(number) * time.Second / followedRate)
	}
	beside = func() {
		now := time.Now()
		began.Store(&now)
		for number := int64(0); ; number++ {
			time.Sleep(time.Until(due(number)))
			producer.Produce(background, next(int(number)), func(_ *kgo.Record, err error) { check(err) })
		}
	}
	operations := make([]operation, *clients)
	together(*clients, func(at int) {
		client := connect(kgo.ConsumeTopics(*topic))
		for read := 0; read < partitions; {
			read += len(poll(client, -1))
		}
		var delays []time.Duration
		operations[at] = func() time.Duration {
			if len(delays) == 0 {
				for _, record := range poll(client, -1) {
					// The producer takes the partitions in turn, and each had one record before.
					delays = append(delays, time.Since(due((record.Offset-1)*partitions+int64(record.Partition))))
				}
			}
			delay := delays[0]
			delays = delays[1:]
			return delay
		}
	})
	return operations
}

// callers: each client waits for the response to one record.
func callers() []operation {
	return each(func(int) operation {
		client := writer(*topic)
		write(client, partitions)
		return timing(func() { write(client, 1) })
	})
}

// producers: a new client writes one record, as a script or a serverless function does.
func producers() []operation {
	return each(func(int) operation {
		return timing(func() {
			client := writer(*topic)
			defer client.Close()
			write(client, 1)
		})
	})
}

// requests: a client writes a request, and waits until a second client has answered it in the other topic.
func requests() []operation {
	server := connect(append(writerOptions(*output), kgo.ConsumeTopics(*topic))...)
	go func() {
		for {
			for range poll(server, -1) {
				write(server, 1)
			}
		}
	}()
	client := connect(append(writerOptions(*topic), kgo.ConsumeTopics(*output))...)
	request := timing(func() {
		write(client, 1)
		poll(client, 1)
	})
	for range 2 * partitions {
		request()
	}
	return []operation{request}
}

// each makes the operation of each client, and runs it once: the first one connects and joins.
func each(prepare func(at int) operation) []operation {
	operations := make([]operation, *clients)
	together(*clients, func(at int) {
		operations[at] = prepare(at)
		operations[at]()
	})
	return operations
}

func together(count int, work func(at int)) {
	var running sync.WaitGroup
	for at := range count {
		running.Go(func() { work(at) })
	}
	running.Wait()
}

func timing(work func()) operation {
	return func() time.Duration {
		began := time.Now()
		work()
		return time.Since(began)
	}
}

func writeInput() {
	client := writer(*topic, kgo.ProducerBatchMaxBytes(64<<10))
	defer client.Close()
	write(client, inputRecords)
}

func writer(topic string, options ...kgo.Opt) *kgo.Client {
	return connect(append(writerOptions(topic), options...)...)
}

func writerOptions(topic string) []kgo.Opt {
	partitioner := kgo.RecordPartitioner(kgo.ManualPartitioner())
	return []kgo.Opt{kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(0), partitioner}
}

// groupOptions keeps fetches small, so that many clients do not spend the run on input that they never process.
func groupOptions(name string) []kgo.Opt {
	return []kgo.Opt{kgo.ConsumerGroup(name), kgo.ConsumeTopics(*topic), kgo.FetchMaxPartitionBytes(64 << 10)}
}

// write sends records to consecutive partitions, and waits for their responses.
func write(client *kgo.Client, count int) {
	first := int(taken.Add(int64(count))) - count
	records := make([]*kgo.Record, count)
	for at := range records {
		records[at] = next(first + at)
	}
	check(client.ProduceSync(background, records...).FirstErr())
}

func next(number int) *kgo.Record {
	record := take(pool, number)
	record.Partition = int32(number % partitions)
	return record
}

// poll waits for at least one record, and returns at most `limit`, or all if that is negative.
func poll(client *kgo.Client, limit int) []*kgo.Record {
	for {
		fetches := client.PollRecords(background, limit)
		check(fetches.Err())
		if records := fetches.Records(); len(records) > 0 {
			return records
		}
	}
}
