// The client of the ordinary workloads: franz-go with its defaults, and records as applications send them.
//
// Each record has a key, two headers and a JSON value whose size varies from half to one and a half times -size.
// The program connects, prints "ready", waits for a line on standard input, does its work, and prints the result as
// JSON. It ends with status 1 if a record fails. toolchain.py builds it with the module of tests/interop/go.
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var (
	brokers   = flag.String("brokers", "", "host:port, with commas")
	topic     = flag.String("topic", "", "an existing topic")
	authority = flag.String("ca", "", "connect with TLS, and trust the authority in this PEM file")
	size      = flag.Int("size", 200, "mean bytes of a value")
	codec     = flag.String("codec", "", "none or zstd, instead of the default, snappy")
	leaderAck = flag.Bool("leader-ack", false, "acks=1, which rules out idempotence")
	callers   = flag.Int("callers", 0, "clients that each wait for the answer to one record; 0 is one that never waits")
	untimed   = flag.Int("untimed", 30, "records that each client writes before timing starts")
	seconds   = flag.Float64("seconds", 2.5, "how long to write")
	maxBytes  = flag.Int64("max-bytes", 1<<62, "stop writing after so many bytes of values")
	read      = flag.Int64("read", 0, "read so many records from the beginning, instead of writing")
	readLimit = flag.Float64("read-seconds", 1e6, "stop reading after this time")
)

// The distinct values are large enough in total that no batch repeats one, which would inflate compression.
const poolBytes = 32 << 20

var (
	events = strings.Fields("order.created order.paid order.shipped cart.updated page.viewed user.login stock.low")
	words  = strings.Fields(`red green blue black white small large wooden steel cotton chair table lamp shirt shoe
		book cable phone kettle mirror garden kitchen office travel winter summer classic modern spare deluxe`)
	contentType = kgo.RecordHeader{Key: "content-type", Value: []byte("application/json")}
)

type tally struct{ records, bytes atomic.Int64 }

func (t *tally) add(record *kgo.Record) {
	t.records.Add(1)
	t.bytes.Add(int64(len(record.Value)))
}

func main() {
	flag.Parse()
	// The client shares the CPUs with the nodes, so keep its garbage collection cheap.
	debug.SetGCPercent(400)
	var done tally
	work := prepare(&done)
	fmt.Println("ready")
	_, err := bufio.NewReader(os.Stdin).ReadString('\n')
	check(err)
	began := time.Now()
	work()
	check(json.NewEncoder(os.Stdout).Encode(map[string]any{
		"records": done.records.Load(), "bytes": done.bytes.Load(), "seconds": time.Since(began).Seconds(),
	}))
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
		var over atomic.Bool
		time.AfterFunc(time.Duration(*seconds*float64(time.Second)), func() { over.Store(true) })
		if *callers == 0 {
			stream(clients[0], pool, &over, done)
			return
		}
		var running sync.WaitGroup
		for at, client := range clients {
			running.Go(func() { call(client, pool, at*len(pool)/len(clients), &over, done) })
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

func connect(options ...kgo.Opt) *kgo.Client {
	options = append(options, kgo.SeedBrokers(strings.Split(*brokers, ",")...))
	if *authority != "" {
		pem, err := os.ReadFile(*authority)
		check(err)
		trusted := x509.NewCertPool()
		trusted.AppendCertsFromPEM(pem)
		options = append(options, kgo.DialTLSConfig(&tls.Config{RootCAs: trusted}))
	}
	client, err := kgo.NewClient(options...)
	check(err)
	return client
}

// take returns a copy, as the client writes into the records that it is given.
func take(pool []kgo.Record, number int) *kgo.Record {
	record := pool[number%len(pool)]
	return &record
}

// makeRecords returns the same records in every run.
func makeRecords() []kgo.Record {
	random := rand.New(rand.NewPCG(1, 2))
	pool := make([]kgo.Record, poolBytes / *size)
	for at := range pool {
		customer := random.IntN(1_000_000)
		trace := kgo.RecordHeader{Key: "trace-id", Value: fmt.Appendf(nil, "%016x", random.Uint64())}
		pool[at] = kgo.Record{
			Key:     fmt.Appendf(nil, "customer-%d", customer),
			Value:   makeValue(random, customer, *size/2+random.IntN(*size)),
			Headers: []kgo.RecordHeader{trace, contentType},
		}
	}
	return pool
}

// makeValue returns an event of about `length` bytes.
func makeValue(random *rand.Rand, customer, length int) []byte {
	word := func() string { return words[random.IntN(len(words))] }
	value := fmt.Appendf(nil, `{"id":"%012x","event":"%s","customer":%d,"items":[`,
		random.Uint64()>>16, events[random.IntN(len(events))], customer)
	for separator := ""; len(value) < length-80; separator = "," {
		value = fmt.Appendf(value, `%s{"sku":%d,"name":"%s %s","count":%d,"price":%.2f}`,
			separator, random.IntN(100_000), word(), word(), 1+random.IntN(9), 200*random.Float64())
	}
	value = append(value, `],"note":"`...)
	for len(value) < length-5 {
		value = append(append(value, word()...), ' ')
	}
	return append(value, `"}`...)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
