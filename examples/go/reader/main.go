package main

import (
	"context"
	"fmt"
	"log"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/eclipse/paho.golang/autopaho"
	"github.com/eclipse/paho.golang/paho"
)

// store stands for your own work. A message can come twice.
func store(position, topic string, payload []byte) error {
	_, err := fmt.Printf("%s %s %s\n", position, topic, payload)
	return err
}

// handle exits after a failure, so that the next run gets the message again. Paho acknowledges whenever a handler
// returns, even with an error.
func handle(r paho.PublishReceived) (bool, error) {
	message, user := r.Packet, r.Packet.Properties.User
	partition := user.Get("stream-partition")
	if missed := user.Get("stream-gap"); missed != "" {
		log.Printf("gap in partition %s: missed %s", partition, missed)
	}
	if strings.HasPrefix(message.Topic, "$SYS/streams/") {
		return true, nil // such a message only announces a gap
	}
	if err := store(partition+":"+user.Get("stream-position"), message.Topic, message.Payload); err != nil {
		log.Fatal(err)
	}
	return true, nil
}

// subscribe retries until the broker has replied. An existing subscription keeps its position.
func subscribe(ctx context.Context, client *autopaho.ConnectionManager, stream string) {
	request := &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: "$stream/" + stream + "@earliest", QoS: 1}}}
	for client.AwaitConnection(ctx) == nil {
		suback, err := client.Subscribe(ctx, request)
		if err == nil {
			return
		}
		if suback != nil {
			log.Fatal("subscription refused: ", err)
		}
		time.Sleep(time.Second)
	}
}

func main() {
	if len(os.Args) < 4 {
		log.Fatal("usage: reader STREAM CLIENT_ID HOST:PORT...")
	}
	ctx, stream := context.Background(), os.Args[1]
	config := autopaho.ClientConfig{
		// A router would never match the filter, because the messages have their own topics.
		ClientConfig:          paho.ClientConfig{ClientID: os.Args[2], OnPublishReceived: []func(paho.PublishReceived) (bool, error){handle}},
		SessionExpiryInterval: 7 * 24 * 3600, // the session holds the position
		KeepAlive:             10,
		ReconnectBackoff:      autopaho.NewConstantBackoff(time.Second),
		OnConnectError:        func(err error) { log.Print(err) },
		OnConnectionUp:        func(client *autopaho.ConnectionManager, _ *paho.Connack) { go subscribe(ctx, client, stream) },
		ConnectPacketBuilder: func(connect *paho.Connect, _ *url.URL) (*paho.Connect, error) {
			connect.Properties.ReceiveMaximum = paho.Uint16(20) // autopaho handles all of these before it reconnects
			connect.Properties.RequestProblemInfo = true
			return connect, nil
		},
	}
	for _, address := range os.Args[3:] {
		config.ServerUrls = append(config.ServerUrls, &url.URL{Scheme: "mqtt", Host: address})
	}
	client, err := autopaho.NewConnection(ctx, config)
	if err != nil {
		log.Fatal(err)
	}
	<-client.Done()
}
