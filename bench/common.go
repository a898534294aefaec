// What all Go clients of the benchmark share: their connections, and how they start and report.
package main

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var (
	brokers   = flag.String("brokers", "", "host:port, with commas")
	topic     = flag.String("topic", "", "an existing topic")
	authority = flag.String("ca", "", "connect with TLS, and trust the authority in this PEM file")
	seconds   = flag.Float64("seconds", 2.5, "how long to work")
)

// awaitStart prints "ready", and waits until application.py sends a line on standard input.
func awaitStart() {
	// The client shares the CPUs with the nodes, so keep its garbage collection cheap.
	debug.SetGCPercent(400)
	fmt.Println("ready")
	_, err := bufio.NewReader(os.Stdin).ReadString('\n')
	check(err)
}

// timed runs the work after awaitStart, and returns its duration in seconds.
func timed(work func()) float64 {
	awaitStart()
	began := time.Now()
	work()
	return time.Since(began).Seconds()
}

// report prints the result as JSON.
func report(result any) {
	check(json.NewEncoder(os.Stdout).Encode(result))
}

// startTimer returns a flag that is set after -seconds.
func startTimer() *atomic.Bool {
	var over atomic.Bool
	time.AfterFunc(time.Duration(*seconds*float64(time.Second)), func() { over.Store(true) })
	return &over
}

func connect(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(withConnection(options)...)
	check(err)
	return client
}

func withConnection(options []kgo.Opt) []kgo.Opt {
	options = append(options, kgo.SeedBrokers(strings.Split(*brokers, ",")...))
	if *authority != "" {
		pem, err := os.ReadFile(*authority)
		check(err)
		trusted := x509.NewCertPool()
		trusted.AppendCertsFromPEM(pem)
		options = append(options, kgo.DialTLSConfig(&tls.Config{RootCAs: trusted}))
	}
	return options
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
