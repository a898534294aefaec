// franz-go and its registry client: franzschemas BOOTSTRAP REGISTRY. See test_schema_clients.py for its input and output.
package main

import (
	"context"
	"encoding/json"
	"log"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/bufbuild/protocompile"
	"github.com/hamba/avro/v2"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"
)

type job struct {
	Topic  string
	Format sr.SchemaType
	Schema string
	Value  json.RawMessage
	Count  int
}

var (
	ctx    = context.Background()
	header sr.ConfluentHeader
)

func main() {
	seeds := kgo.SeedBrokers(strings.Split(os.Args[1], ",")...)
	producer := must(kgo.NewClient(seeds))
	registry := must(sr.NewClient(sr.URLs(os.Args[2]), sr.HTTPClient(&http.Client{Timeout: time.Minute})))
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for input.More() {
		var next job
		check(input.Decode(&next))
		values := []json.RawMessage{}
		if next.Count == 0 {
			record := &kgo.Record{Topic: next.Topic, Value: encode(registry, next)}
			check(producer.ProduceSync(ctx, record).FirstErr())
		} else {
			consumer := must(kgo.NewClient(seeds, kgo.ConsumeTopics(next.Topic)))
			for len(values) < next.Count {
				consumer.PollFetches(ctx).EachRecord(func(record *kgo.Record) {
					values = append(values, decode(registry, record.Value))
				})
			}
			consumer.Close()
		}
		check(output.Encode(values))
	}
}

func encode(registry *sr.Client, next job) []byte {
	id := must(registry.CreateSchema(ctx, next.Topic+"-value", sr.Schema{Schema: next.Schema, Type: next.Format})).ID
	payload := []byte(next.Value)
	var index []int
	switch next.Format {
	case sr.TypeAvro:
		var value map[string]any
		check(json.Unmarshal(next.Value, &value))
		payload = must(avro.Marshal(avro.MustParse(next.Schema), value))
	case sr.TypeProtobuf:
		index = []int{0}
		message := newMessage(next.Schema, 0)
		check(protojson.Unmarshal(next.Value, message))
		payload = must(proto.Marshal(message))
	}
	return append(must(header.AppendEncode(nil, id, index)), payload...)
}

func decode(registry *sr.Client, data []byte) []byte {
	id, payload, err := header.DecodeID(data)
	check(err)
	schema := must(registry.SchemaByID(ctx, id))
	switch schema.Type {
	case sr.TypeAvro:
		var value map[string]any
		check(avro.Unmarshal(avro.MustParse(schema.Schema), payload, &value))
		return must(json.Marshal(value))
	case sr.TypeProtobuf:
		index, rest, err := header.DecodeIndex(payload, 1)
		check(err)
		message := newMessage(schema.Schema, index[0])
		check(proto.Unmarshal(rest, message))
		return must(protojson.Marshal(message))
	}
	return payload
}

func newMessage(text string, index int) *dynamicpb.Message {
	source := protocompile.SourceAccessorFromMap(map[string]string{"schema.proto": text})
	compiler := protocompile.Compiler{Resolver: &protocompile.SourceResolver{Accessor: source}}
	return dynamicpb.NewMessage(must(compiler.Compile(ctx, "schema.proto"))[0].Messages().Get(index))
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
