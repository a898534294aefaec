// The workers of a share group, with franz-go and its defaults. Each worker has its own connections.
// The group has the name of -topic, and -seconds limits each measurement.
//
// The program first measures the time from write to delivery at 1,000 records a second. Then it pauses the workers,
// writes a backlog, and measures how fast they accept it. It prints the result as JSON.
package main

import (
	"context"
	"encoding/binary"
	"flag"
	"log"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var (
	workers = flag.Int("workers", 1, "members of the group")
	backlog = flag.Int64("backlog", 250_000, "records for the measurement of the rate")
	finish  = flag.Bool("finish", false, "after that measurement, wait until the whole backlog is delivered")

	started   = time.Now()
	delivered atomic.Int64
	// Workers hold it for reading while they count records, so that locking it pauses them.
	gate sync.RWMutex
	// The times from write to delivery, of records that carry the time of their write.
	latencies     []float64
	latenciesLock sync.Mutex
)

const (
	valueSize = 100
	// Apache Kafka assigns partitions with the second heartbeat, and moves them with the third.
	settle = 11 * time.Second
	// The longest wait for the first record, and for the last one with -finish.
	waitLimit = 2 * time.Minute
)

// work polls forever. Each poll accepts the records of the previous one.
func work(client *kgo.Client) {
	for {
		fetches := client.PollFetches(context.Background())
		if fetches.IsClientClosed() {
			return
		}
		gate.RLock()
		fetches.EachRecord(func(record *kgo.Record) {
			if written := binary.BigEndian.Uint64(record.Value); written != 0 {
				latenciesLock.Lock()
				latencies = append(latencies, (time.Since(started)-time.Duration(written)).Seconds()*1000)
				latenciesLock.Unlock()
			}
		})
		delivered.Add(int64(fetches.NumRecords()))
		gate.RUnlock()
	}
}

func write(producer *kgo.Client, timed bool) {
	value := make([]byte, valueSize)
	if timed {
		binary.BigEndian.PutUint64(value, uint64(time.Since(started)))
	}
	producer.Produce(context.Background(), &kgo.Record{Topic: *topic, Value: value}, func(_ *kgo.Record, err error) {
		if err != nil {
			log.Fatal(err)
		}
	})
}

// trickle writes 1,000 records a second, and then gives the workers time to take the last ones.
func trickle(duration time.Duration, timed bool) {
	producer := connect(kgo.ProducerLinger(0), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	defer producer.Close()
	began := time.Now()
	for sent := 0; time.Since(began) < duration; sent++ {
		time.Sleep(time.Until(began.Add(time.Duration(sent) * time.Millisecond)))
		write(producer, timed)
	}
	producer.Flush(context.Background())
	time.Sleep(time.Second)
}

// drain writes the backlog while the workers are paused, and returns the records a second that they then accept.
func drain(limit time.Duration) float64 {
	producer := connect(
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerBatchMaxBytes(16384),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
	)
	defer producer.Close()
	gate.Lock()
	for range *backlog {
		write(producer, false)
	}
	producer.Flush(context.Background())
	delivered.Store(0)
	began := time.Now()
	gate.Unlock()
	awaitBacklog(limit)
	return float64(delivered.Load()) / time.Since(began).Seconds()
}

// awaitBacklog returns whether the whole backlog is delivered within the limit.
func awaitBacklog(limit time.Duration) bool {
	for began := time.Now(); delivered.Load() < *backlog; time.Sleep(time.Millisecond) {
		if time.Since(began) > limit {
			return false
		}
	}
	return true
}

func main() {
	flag.Parse()
	limit := time.Duration(*seconds * float64(time.Second))
	var running sync.WaitGroup
	clients := make([]*kgo.Client, *workers)
	for number := range clients {
		clients[number] = connect(kgo.ShareGroup(*topic), kgo.ConsumeTopics(*topic))
		go work(clients[number])
	}
	// The first group of a cluster also waits for the creation of the coordinators' topics.
	for delivered.Load() == 0 && time.Since(started) < waitLimit {
		trickle(settle, false)
	}
	trickle(limit, true)
	rate := drain(limit)
	if *finish && !awaitBacklog(waitLimit) {
		log.Fatalf("only %d of %d records were delivered in %v", delivered.Load(), *backlog, waitLimit)
	}
	for _, client := range clients {
		running.Go(client.Close)
	}
	running.Wait()
	if len(latencies) == 0 {
		log.Fatal("no record was delivered")
	}
	slices.Sort(latencies)
	report(map[string]float64{
		"records_s":   rate,
		"read_p50_ms": latencies[len(latencies)/2],
		"read_p99_ms": latencies[len(latencies)*99/100],
	})
}
