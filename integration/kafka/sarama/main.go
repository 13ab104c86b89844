package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"sync"
	"syscall"

	"github.com/IBM/sarama"
)

type job struct {
	Mode, Broker, Topic, Group    string
	User, Password, CA, Cert, Key string
	Since                         int64
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	var j job
	check(json.Unmarshal([]byte(os.Args[1]), &j))
	client, err := sarama.NewClient([]string{j.Broker}, j.config())
	check(err)
	switch j.Mode {
	case "topics":
		listTopics(client)
	case "produce":
		producer, err := sarama.NewSyncProducerFromClient(client)
		check(err)
		_, _, err = producer.SendMessage(&sarama.ProducerMessage{Topic: j.Topic, Value: sarama.StringEncoder("refused")})
		check(err)
	case "replay":
		j.replay(ctx, client)
	case "group":
		j.join(ctx, client)
	}
	check(client.Close())
}

func check(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func (j job) config() *sarama.Config {
	c := sarama.NewConfig()
	c.Consumer.Offsets.Initial = sarama.OffsetOldest
	c.Consumer.Return.Errors, c.Producer.Return.Successes = true, true
	c.Net.SASL.Enable, c.Net.SASL.User, c.Net.SASL.Password = j.User != "", j.User, j.Password
	if j.Cert != "" {
		certificate, err := tls.LoadX509KeyPair(j.Cert, j.Key)
		check(err)
		ca, err := os.ReadFile(j.CA)
		check(err)
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(ca)
		c.Net.TLS.Enable, c.Net.TLS.Config = true, &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{certificate}}
	}
	return c
}

func listTopics(client sarama.Client) {
	names, err := client.Topics()
	check(err)
	var topics []map[string]string
	for _, name := range names {
		topics = append(topics, map[string]string{"topic": name})
	}
	check(json.NewEncoder(os.Stdout).Encode(map[string]any{"topics": topics}))
}

func (j job) replay(ctx context.Context, client sarama.Client) {
	consumer, err := sarama.NewConsumerFromClient(client)
	check(err)
	partitions, err := client.Partitions(j.Topic)
	check(err)
	var readers sync.WaitGroup
	for _, partition := range partitions {
		offset := sarama.OffsetOldest
		if j.Since != 0 {
			offset, err = client.GetOffset(j.Topic, partition, j.Since)
			check(err)
		}
		reader, err := consumer.ConsumePartition(j.Topic, partition, offset)
		check(err)
		context.AfterFunc(ctx, reader.AsyncClose)
		readers.Go(func() {
			for m := range reader.Messages() {
				printRecord(m)
			}
		})
		readers.Go(func() {
			for err := range reader.Errors() {
				check(err)
			}
		})
	}
	readers.Wait()
}

func (j job) join(ctx context.Context, client sarama.Client) {
	group, err := sarama.NewConsumerGroupFromClient(j.Group, client)
	check(err)
	var errorLog sync.WaitGroup
	errorLog.Go(func() {
		for err := range group.Errors() {
			fmt.Fprintln(os.Stderr, err)
		}
	})
	for ctx.Err() == nil { // Consume returns at each rebalance.
		if err := group.Consume(ctx, []string{j.Topic}, member{}); !errors.Is(err, context.Canceled) {
			check(err)
		}
	}
	check(group.Close())
	errorLog.Wait()
}

type member struct{}

func (member) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (member) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (member) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		session.MarkMessage(m, "")
		printRecord(m)
	}
	return nil
}

func printRecord(m *sarama.ConsumerMessage) {
	var headers []string
	for _, h := range m.Headers {
		headers = append(headers, string(h.Key), string(h.Value))
	}
	check(json.NewEncoder(os.Stdout).Encode(map[string]any{
		"partition": m.Partition, "offset": m.Offset, "ts": m.Timestamp.UnixMilli(),
		"key": string(m.Key), "payload": string(m.Value), "headers": headers,
	}))
}
