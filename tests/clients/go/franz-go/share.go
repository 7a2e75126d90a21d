package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla.tests/clients/lines"
)

var verbs = map[string]kgo.AckStatus{
	"accept": kgo.AckAccept, "release": kgo.AckRelease, "reject": kgo.AckReject, "renew": kgo.AckRenew,
}

// A shareConsumer treats each record as its value says.
type shareConsumer struct {
	client *kgo.Client
	lock   sync.Mutex
	// The results of acknowledgements that are not printed yet.
	results [][]any
}

func share(bootstrap string, arguments []string) (err error) {
	var consumer shareConsumer
	var options []kgo.Opt
	if len(arguments) > 2 {
		user := login{Mechanism: "SCRAM-SHA-256", Authority: arguments[2], User: arguments[3], Password: arguments[4]}
		if options, err = user.options(); err != nil {
			return err
		}
	}
	consumer.client, err = kgo.NewClient(append(options,
		kgo.SeedBrokers(strings.Split(bootstrap, ",")...),
		survivingKills,
		kgo.ShareGroup(arguments[0]),
		kgo.ConsumeTopics(arguments[1]),
		kgo.ShareAckCallback(consumer.onResults),
		// The default is five seconds, for which a released record or a new leader would wait.
		kgo.FetchMaxWait(500*time.Millisecond),
		kgo.MetadataMinAge(500*time.Millisecond),
	)...)
	if err != nil {
		return err
	}
	defer consumer.client.Close()
	until, end := context.WithCancel(context.Background())
	go func() {
		lines.AwaitInputEnd()
		end()
	}()
	for until.Err() == nil {
		fetches := consumer.client.PollFetches(until)
		if err := fetches.Err(); errors.Is(err, kerr.GroupAuthorizationFailed) || errors.Is(err, kerr.TopicAuthorizationFailed) {
			return err
		} else if err != nil && !errors.Is(err, context.Canceled) {
			fmt.Fprintln(os.Stderr, err)
		}
		if err := consumer.work(fetches.Records()); err != nil {
			return err
		}
	}
	return nil
}

func (c *shareConsumer) work(records []*kgo.Record) error {
	if len(records) == 0 {
		return nil
	}
	var received [][]any
	for _, record := range records {
		received = append(received, []any{record.Partition, record.Offset, record.DeliveryCount(), string(record.Value)})
	}
	if err := printRows("received", "records", received); err != nil {
		return err
	}
	var renewed []*kgo.Record
	err := c.acknowledge(records, func(record *kgo.Record) string {
		words := strings.Fields(string(record.Value))
		step := words[min(int(record.DeliveryCount()), len(words)-1)]
		switch step {
		case "slow":
			time.Sleep(100 * time.Millisecond)
			return "accept"
		case "renew":
			renewed = append(renewed, record)
		}
		return step
	})
	if err != nil || len(renewed) == 0 {
		return err
	}
	return c.acknowledge(renewed, func(*kgo.Record) string { return "accept" })
}

func (c *shareConsumer) acknowledge(records []*kgo.Record, verbOf func(*kgo.Record) string) error {
	var sent [][]any
	for _, record := range records {
		sent = append(sent, []any{record.Partition, record.Offset, verbOf(record)})
	}
	// The client sends an acknowledgement in the background as soon as it has one, so the line comes first.
	if err := printRows("acknowledging", "records", sent); err != nil {
		return err
	}
	for i, record := range records {
		record.Ack(verbs[sent[i][2].(string)])
	}
	if err := c.client.FlushAcks(context.Background()); err != nil {
		return err
	}
	c.lock.Lock()
	defer c.lock.Unlock()
	results := append([][]any{}, c.results...)
	c.results = nil
	return printRows("acknowledged", "results", results)
}

func (c *shareConsumer) onResults(_ *kgo.Client, results kgo.ShareAckResults) {
	c.lock.Lock()
	defer c.lock.Unlock()
	for _, result := range results {
		text := ""
		if result.Err != nil {
			text = result.Err.Error()
		}
		c.results = append(c.results, []any{result.Partition, text})
	}
}

func printRows(event, field string, rows [][]any) error {
	return lines.Print(map[string]any{"event": event, "micros": time.Now().UnixMicro(), field: rows})
}
