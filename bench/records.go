// The records of application.go and whole.go. Each has a key, two headers and a JSON value whose size varies from half
// to one and a half times -size.
package main

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

var size = flag.Int("size", 200, "mean bytes of a value")

// The distinct values are large enough in total that no batch repeats one, which would inflate compression.
const poolBytes = 32 << 20

var (
	events = strings.Fields("order.created order.paid order.shipped cart.updated page.viewed user.login stock.low")
	words  = strings.Fields(`red green blue black white small large wooden steel cotton chair table lamp shirt shoe
		book cable phone kettle mirror garden kitchen office travel winter summer classic modern spare deluxe`)
	contentType = kgo.RecordHeader{Key: "content-type", Value: []byte("application/json")}
)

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
