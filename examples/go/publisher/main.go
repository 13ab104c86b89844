package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"net/url"
	"os"
	"time"

	"github.com/eclipse/paho.golang/autopaho"
	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"
)

func main() {
	if len(os.Args) < 3 {
		log.Fatal("usage: publisher TOPIC HOST:PORT...")
	}
	if err := run(context.Background(), os.Args[1], os.Args[2:]); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, topic string, addresses []string) error {
	config := autopaho.ClientConfig{
		ClientConfig:          paho.ClientConfig{ClientID: "publisher-" + rand.Text()},
		SessionExpiryInterval: 60, // with a session, autopaho resends as soon as it has reconnected
		KeepAlive:             10,
		ReconnectBackoff:      autopaho.NewConstantBackoff(time.Second),
		OnConnectError:        func(err error) { log.Print(err) },
	}
	for _, address := range addresses {
		config.ServerUrls = append(config.ServerUrls, &url.URL{Scheme: "mqtt", Host: address})
	}
	client, err := autopaho.NewConnection(ctx, config)
	if err != nil {
		return err
	}
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		if err := publish(ctx, client, topic, lines.Text()); err != nil {
			return err
		}
		fmt.Println("committed", lines.Text())
	}
	return errors.Join(lines.Err(), client.Disconnect(ctx))
}

// publish retries until the message is committed. PublishViaQueue would forget a refused message.
func publish(ctx context.Context, client *autopaho.ConnectionManager, topic, payload string) error {
	message := &paho.Publish{Topic: topic, QoS: 1, Payload: []byte(payload), Properties: &paho.PublishProperties{}}
	// Every retry has the same ID, so a queue or stream with a --dedup-window stores the message once.
	message.Properties.User.Add("flotilla-id", rand.Text())
	for {
		if err := client.AwaitConnection(ctx); err != nil {
			return err
		}
		switch puback, err := client.Publish(ctx, message); {
		case err != nil:
			log.Print("retrying: ", err)
		case puback.ReasonCode == packets.PubackNoMatchingSubscribers: // no error in MQTT, but nothing has stored it
			log.Print("retrying: no matching subscribers")
		default:
			return nil
		}
		time.Sleep(time.Second)
	}
}
