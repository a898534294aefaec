// Command saramamember is sarama as a member of a consumer group. It does not say which commits succeed.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/IBM/sarama"

	"blumfeld/interop/lines"
)

type handler struct {
	printer *lines.EventPrinter
	topic   string
}

func (h handler) Setup(session sarama.ConsumerGroupSession) error {
	h.printer.Assigned(session.Claims()[h.topic])
	return nil
}

func (h handler) Cleanup(session sarama.ConsumerGroupSession) error {
	h.printer.Revoked(session.Claims()[h.topic])
	return nil
}

func (h handler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for {
		select {
		case message, open := <-claim.Messages():
			if !open {
				return nil
			}
			h.printer.Record(message.Partition, message.Offset, message.Value)
			session.MarkMessage(message, "")
			session.Commit()
		case <-session.Context().Done():
			return nil
		}
	}
}

func main() {
	bootstrap, topic, group, instance := lines.MemberArgs()
	config := sarama.NewConfig()
	config.Version = sarama.MaxVersion
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Enable = false
	config.Consumer.Group.Session.Timeout = lines.SessionTimeout(instance)
	config.Consumer.Group.Heartbeat.Interval = lines.HeartbeatInterval
	config.Consumer.Group.InstanceId = instance
	member, err := sarama.NewConsumerGroup(strings.Split(bootstrap, ","), group, config)
	if err != nil {
		panic(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		lines.WaitForEnd()
		cancel()
	}()
	consuming := handler{&lines.EventPrinter{}, topic}
	for ctx.Err() == nil {
		err := member.Consume(ctx, []string{topic}, consuming)
		if err != nil && !errors.Is(err, context.Canceled) {
			fmt.Fprintln(os.Stderr, err)
		}
	}
	if err := member.Close(); err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
}
