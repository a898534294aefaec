// The client of the ordinary workloads: franz-go with its defaults, and records as applications send them.
// It ends with status 1 if a record fails. toolchain.py builds it with the module of tests/interop/go.
package main

import (
	"context"
	"flag"
	"log"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var (
	codec     = flag.String("codec", "", "none or zstd, instead of the default, snappy")
	leaderAck = flag.Bool("leader-ack", false, "acks=1, which rules out idempotence")
	callers   = flag.Int("callers", 0, "clients that each wait for the answer to one record; 0 is one that never waits")
	untimed   = flag.Int("untimed", 30, "records that each client writes before timing starts")
	maxBytes  = flag.Int64("max-bytes", 1<<62, "stop writing after so many bytes of values")
	read      = flag.Int64("read", 0, "read so many records from the beginning, instead of writing")
	readLimit = flag.Float64("read-seconds", 1e6, "stop reading after this time")
)

type tally struct{ records, bytes atomic.Int64 }

func (t *tally) add(record *kgo.Record) {
	t.records.Add(1)
	t.bytes.Add(int64(len(record.Value)))
}

func main() {
	flag.Parse()
	var done tally
	seconds := timed(prepare(&done))
	report(map[string]any{"records": done.records.Load(), "bytes": done.bytes.Load(), "seconds": seconds})
}

// prepare does the setup and returns the function to measure.
func prepare(done *tally) func() {
	if *read > 0 {
		return func() { readAll(done) }
	}
	pool := makeRecords()
	clients := make([]*kgo.Client, max(*callers, 1))
	for at := range clients {
		clients[at] = connect(producerOptions()...)
		// The first writes make the connections, the producer id and some files of each partition.
		first := make([]*kgo.Record, *untimed)
		for number := range first {
			first[number] = take(pool, number)
		}
		check(clients[at].ProduceSync(context.Background(), first...).FirstErr())
	}
	return func() {
		over := startTimer()
		if *callers == 0 {
			stream(clients[0], pool, over, done)
			return
		}
		var running sync.WaitGroup
		for at, client := range clients {
			running.Go(func() { call(client, pool, at*len(pool)/len(clients), over, done) })
		}
		running.Wait()
	}
}

// stream sends as fast as the client takes records, and returns when all are acknowledged.
func stream(client *kgo.Client, pool []kgo.Record, over *atomic.Bool, done *tally) {
	onAnswer := func(record *kgo.Record, err error) {
		check(err)
		done.add(record)
	}
	for number, sent := 0, int64(0); !over.Load() && sent < *maxBytes; number++ {
		record := take(pool, number)
		sent += int64(len(record.Value))
		client.Produce(context.Background(), record, onAnswer)
	}
	check(client.Flush(context.Background()))
}

// call sends one record at a time, from the number `first` on.
func call(client *kgo.Client, pool []kgo.Record, first int, over *atomic.Bool, done *tally) {
	for number := first; !over.Load(); number++ {
		record := take(pool, number)
		check(client.ProduceSync(context.Background(), record).FirstErr())
		done.add(record)
	}
}

func readAll(done *tally) {
	client := connect(kgo.ConsumeTopics(*topic))
	limit, cancel := context.WithTimeout(context.Background(), time.Duration(*readLimit*float64(time.Second)))
	defer cancel()
	for done.records.Load() < *read {
		fetches := client.PollFetches(limit)
		if limit.Err() != nil {
			return
		}
		check(fetches.Err())
		fetches.EachRecord(done.add)
	}
}

func producerOptions() []kgo.Opt {
	options := []kgo.Opt{kgo.DefaultProduceTopic(*topic)}
	switch *codec {
	case "":
	case "none":
		options = append(options, kgo.ProducerBatchCompression(kgo.NoCompression()))
	case "zstd":
		options = append(options, kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	default:
		log.Fatalf("-codec is none or zstd, not %q", *codec)
	}
	if *leaderAck {
		options = append(options, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	}
	return options
}
