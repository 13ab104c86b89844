package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"math"
	"net"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"
	"github.com/eclipse/paho.golang/paho/session/state"
)

// errInvalid is a failure that another attempt would not cure.
var errInvalid = errors.New("the job is invalid")

// work stands for your own work. A job can run twice.
func work(job, attempt string) error {
	if job == "invalid" {
		return errInvalid
	}
	if job == "flaky" && attempt == "1" {
		return errors.New("the database is busy")
	}
	time.Sleep(50 * time.Millisecond)
	_, err := fmt.Printf("done %s (attempt %s)\n", job, attempt)
	return err
}

// ownAcks is a session that leaves the PUBACKs to handle. With Paho's EnableManualAcknowledgment, one failed job
// would hold back the PUBACKs of all later ones, and Disconnect would discard those of the last 50 ms.
type ownAcks struct{ *state.State }

func (ownAcks) Ack(*packets.Publish) error { return nil }

func handle(conn net.Conn, job *paho.Publish) error {
	attempt := cmp.Or(job.Properties.User.Get("flotilla-attempt"), "1")
	puback := packets.Puback{PacketID: job.PacketID, Properties: &packets.Properties{}}
	if err := work(string(job.Payload), attempt); err != nil {
		log.Printf("attempt %s failed: %v", attempt, err)
		if !errors.Is(err, errInvalid) {
			return nil // without a PUBACK, the job returns after the queue's timeout
		}
		puback.ReasonCode = packets.PubackUnspecifiedError // with --dead-letter-rejected, a dead letter at once
	}
	if job.QoS == 0 {
		return nil // it was published with QoS 0
	}
	_, err := puback.WriteTo(conn)
	return err
}

// serve works until the connection closes. Each has its own client, so a late PUBACK cannot finish another job.
func serve(ctx context.Context, stop <-chan struct{}, subscription, address string) error {
	conn, err := net.DialTimeout("tcp", address, 5*time.Second)
	if err != nil {
		return err
	}
	conn = packets.NewThreadSafeConn(conn)
	defer conn.Close()
	jobs := make(chan *paho.Publish, math.MaxUint16) // as many as MQTT can have in flight
	client := paho.NewClient(paho.ClientConfig{Conn: conn, Session: ownAcks{state.NewInMemory()}})
	client.AddOnPublishReceived(func(r paho.PublishReceived) (bool, error) {
		jobs <- r.Packet
		return true, nil
	})
	if _, err := client.Connect(ctx, &paho.Connect{CleanStart: true, KeepAlive: 10}); err != nil {
		return err
	}
	suback, err := client.Subscribe(ctx, &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: subscription, QoS: 1}}})
	if err != nil && suback != nil {
		log.Fatal("subscription refused: ", err)
	}
	for err == nil {
		var quiet <-chan time.Time
		if stop == nil { // jobs that were already assigned can follow the UNSUBACK, so it waits for a quiet second
			quiet = time.After(time.Second)
		}
		select {
		case job := <-jobs:
			err = handle(conn, job)
		case <-stop:
			stop = nil
			_, err = client.Unsubscribe(ctx, &paho.Unsubscribe{Topics: []string{subscription}})
		case <-quiet:
			return client.Disconnect(&paho.Disconnect{})
		case <-client.Done():
			err = errors.New("connection lost")
		}
	}
	return err
}

func main() {
	if len(os.Args) < 3 {
		log.Fatal("usage: worker '$share/QUEUE/FILTER' HOST:PORT...")
	}
	subscription, addresses := os.Args[1], os.Args[2:]
	running, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	for i := 0; running.Err() == nil; i++ {
		address := addresses[i%len(addresses)]
		if err := serve(context.Background(), running.Done(), subscription, address); err != nil {
			log.Printf("%s: %v", address, err)
			time.Sleep(time.Second)
		}
	}
}
