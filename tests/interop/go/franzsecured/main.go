// Command franzsecured writes a record and reads it in a group, with only the variables of `blumfeld run --secure`.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	topic := os.Args[1]
	authority, err := os.ReadFile(os.Getenv("KAFKA_SSL_CA_LOCATION"))
	check(err)
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(authority)
	options := []kgo.Opt{
		kgo.SeedBrokers(strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")...),
		kgo.AllowAutoTopicCreation(),
		kgo.ConsumerGroup(topic),
	}
	if os.Getenv("KAFKA_SECURITY_PROTOCOL") == "SSL" {
		own, err := tls.LoadX509KeyPair(os.Getenv("KAFKA_SSL_CERTIFICATE_LOCATION"), os.Getenv("KAFKA_SSL_KEY_LOCATION"))
		check(err)
		config.Certificates = []tls.Certificate{own}
	} else {
		login := scram.Auth{User: os.Getenv("KAFKA_SASL_USERNAME"), Pass: os.Getenv("KAFKA_SASL_PASSWORD")}
		options = append(options, kgo.SASL(login.AsSha512Mechanism()))
	}
	client, err := kgo.NewClient(append(options, kgo.DialTLSConfig(config))...)
	check(err)
	defer client.Close()

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	check(client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte("tea")}).FirstErr())
	client.AddConsumeTopics(topic)
	fetches := client.PollFetches(ctx)
	check(fetches.Err())
	fmt.Printf("%s has %s\n", topic, fetches.Records()[0].Value)
}
