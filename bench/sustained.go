// The client of the sustained workloads: three loads at once, each with a franz-go client of its own.
//
//   - bulk: records of 1.5 to 2.5 KB into -topic, which has a size limit, and a group that reads them;
//   - table: 20,000 updates a second of 150 B, over 100,000 keys;
//   - quiet: 200 small records a second, whose latency is measured.
//
// The program connects, prints "ready", waits for a line on standard input, runs, and prints the figures as JSON. It
// ends with status 1 if a record fails.
package main

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var (
	tableTopic = flag.String("table", "", "an existing compacted topic")
	quietTopic = flag.String("quiet", "", "a third existing topic")
	bulkRate   = flag.Float64("mb-s", 0, "the rate of the bulk load; 0 is as fast as possible")
)

const (
	bulkBytes    = 2000
	tableRate    = 20_000
	tableKeys    = 100_000
	quietRate    = 200
	pollInterval = 200 * time.Millisecond
)

// Values are slices of this.
var noise = make([]byte, 1<<20)

func main() {
	flag.Parse()
	rand.NewChaCha8([32]byte{}).Read(noise)
	bulk, table, quiet := producer(*topic), producer(*tableTopic), producer(*quietTopic, kgo.ProducerLinger(0))
	var readBytes atomic.Int64
	startGroup(&readBytes)
	changes := watch(connect())
	awaitStart()

	var bulkDone, tableDone outcome
	var latencies []float64
	var running sync.WaitGroup
	running.Go(func() { bulkDone = write(bulk, *bulkRate*1e6/bulkBytes, bulkRecord, nil) })
	running.Go(func() { tableDone = write(table, tableRate, tableRecord, nil) })
	running.Go(func() {
		write(quiet, quietRate, quietRecord, func(due time.Time) {
			latencies = append(latencies, time.Since(due).Seconds()*1000)
		})
	})
	running.Wait()
	read := readBytes.Load()
	// A broker that stalled at the very end is fenced only now.
	time.Sleep(3 * pollInterval)
	fenced, leaderChanges := changes.totals()
	slices.Sort(latencies)
	report(map[string]any{
		"mb_s":             bulkDone.bytes / 1e6 / bulkDone.seconds,
		"bulk_records_s":   bulkDone.records / bulkDone.seconds,
		"group_mb_s":       float64(read) / 1e6 / bulkDone.seconds,
		"table_records_s":  tableDone.records / tableDone.seconds,
		"quiet_p50_ms":     latencies[len(latencies)/2],
		"quiet_p99_ms":     latencies[len(latencies)*99/100],
		"quiet_longest_ms": latencies[len(latencies)-1],
		"fenced":           fenced,
		"leader_changes":   leaderChanges,
	})
}

func bulkRecord() *kgo.Record {
	return &kgo.Record{Value: value(bulkBytes*3/4 + rand.IntN(bulkBytes/2))}
}

func tableRecord() *kgo.Record {
	return &kgo.Record{Key: fmt.Appendf(nil, "key-%d", rand.IntN(tableKeys)), Value: value(150)}
}

func quietRecord() *kgo.Record {
	return &kgo.Record{Key: value(8), Value: value(100)}
}

func value(length int) []byte { return noise[rand.IntN(len(noise)-length):][:length] }

type outcome struct{ records, bytes, seconds float64 }

// write sends `rate` records a second, or as many as the client takes if that is 0, and waits for all answers.
// `onAnswer` gets the time at which a record was due, even if it was sent late. The client calls it serially.
func write(client *kgo.Client, rate float64, next func() *kgo.Record, onAnswer func(due time.Time)) outcome {
	var done outcome
	began := time.Now()
	for ; time.Since(began).Seconds() < *seconds; done.records++ {
		due := began
		if rate > 0 {
			due = began.Add(time.Duration(done.records / rate * float64(time.Second)))
			if early := time.Until(due); early > 0 {
				// Fast loads go out in bursts, because a wake-up for each record would take CPU time from the nodes.
				time.Sleep(max(early, 2*time.Millisecond))
			}
		}
		record := next()
		done.bytes += float64(len(record.Value))
		client.Produce(context.Background(), record, func(_ *kgo.Record, err error) {
			check(err)
			if onAnswer != nil {
				onAnswer(due)
			}
		})
	}
	check(client.Flush(context.Background()))
	done.seconds = time.Since(began).Seconds()
	return done
}

// producer returns a client that has its connections and its producer id.
func producer(topic string, options ...kgo.Opt) *kgo.Client {
	options = append(options, kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression()))
	client := connect(options...)
	first := make([]*kgo.Record, 30)
	for number := range first {
		first[number] = tableRecord()
	}
	check(client.ProduceSync(context.Background(), first...).FirstErr())
	return client
}

// startGroup returns when the group has read its first records. A group that falls behind the retention skips ahead.
func startGroup(readBytes *atomic.Int64) {
	client := connect(kgo.ConsumerGroup(*topic), kgo.ConsumeTopics(*topic))
	check(client.PollFetches(context.Background()).Err())
	go func() {
		for {
			client.PollFetches(context.Background()).EachRecord(func(record *kgo.Record) {
				readBytes.Add(int64(len(record.Value)))
			})
		}
	}()
}

type partition struct {
	topic string
	index int32
}

// changes counts what the brokers' Metadata responses show. Each broker is asked on its own, as one may be stalled.
type changes struct {
	lock sync.Mutex
	// Broker -> how often it was missing, according to the broker that saw this most often.
	fenced map[int32]int
	// The lowest and the highest leader epoch.
	epochs map[partition][2]int32
}

func watch(client *kgo.Client) *changes {
	found := &changes{fenced: map[int32]int{}, epochs: map[partition][2]int32{}}
	first, err := kmsg.NewPtrMetadataRequest().RequestWith(context.Background(), client)
	check(err)
	for _, seed := range client.SeedBrokers() {
		go func() {
			before, missed := first, map[int32]int{}
			for ; ; time.Sleep(pollInterval) {
				if now, err := kmsg.NewPtrMetadataRequest().RequestWith(context.Background(), seed); err == nil {
					found.add(before, now, missed)
					before = now
				}
			}
		}()
	}
	return found
}

// add compares two consecutive responses of one broker. `missed` holds that broker's counts.
func (c *changes) add(before, now *kmsg.MetadataResponse, missed map[int32]int) {
	c.lock.Lock()
	defer c.lock.Unlock()
	for _, broker := range before.Brokers {
		id := broker.NodeID
		if !slices.ContainsFunc(now.Brokers, func(each kmsg.MetadataResponseBroker) bool { return each.NodeID == id }) {
			missed[id]++
			c.fenced[id] = max(c.fenced[id], missed[id])
		}
	}
	for _, topic := range now.Topics {
		for _, each := range topic.Partitions {
			key, epoch := partition{*topic.Topic, each.Partition}, each.LeaderEpoch
			if known, isKnown := c.epochs[key]; isKnown {
				c.epochs[key] = [2]int32{known[0], max(known[1], epoch)}
			} else if epoch >= 0 {
				c.epochs[key] = [2]int32{epoch, epoch}
			}
		}
	}
}

func (c *changes) totals() (fenced int, leaderChanges int32) {
	c.lock.Lock()
	defer c.lock.Unlock()
	for _, count := range c.fenced {
		fenced += count
	}
	for _, epochs := range c.epochs {
		leaderChanges += epochs[1] - epochs[0]
	}
	return fenced, leaderChanges
}
