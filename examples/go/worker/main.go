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

// handle does a job and returns its answer.
func handle(job *paho.Publish) string {
	attempt := cmp.Or(job.Properties.User.Get("flotilla-attempt"), "1")
	err := work(string(job.Payload), attempt)
	if err == nil {
		return "done"
	}
	log.Printf("attempt %s failed: %v", attempt, err)
	if errors.Is(err, errInvalid) {
		return "reject " + err.Error()
	}
	return "retry"
}

// answer does or releases a job, and tells the queue. Paho's own PUBACK only confirms receipt.
func answer(ctx context.Context, client *paho.Client, job *paho.Publish, stopping bool) error {
	topic := job.Properties.User.Get("flotilla-answer")
	if job.QoS == 0 || topic == "" { // the queue lacks --ack explicit, so it cannot take the message back
		handle(job)
		return nil
	}
	payload := "release"
	if !stopping {
		payload = handle(job)
	}
	puback, err := client.Publish(ctx, &paho.Publish{Topic: topic, QoS: 1, Payload: []byte(payload)})
	if err == nil && puback.ReasonCode == packets.PubackNoMatchingSubscribers {
		log.Print("the answer came too late, so the job can run again")
	}
	return err
}

// serve works until the connection closes. The queue then takes back the jobs that have no answer.
func serve(ctx context.Context, stop <-chan struct{}, subscription, address string) error {
	conn, err := net.DialTimeout("tcp", address, 5*time.Second) // Go sets TCP_NODELAY, so no answer waits for a TCP acknowledgement
	if err != nil {
		return err
	}
	conn = packets.NewThreadSafeConn(conn)
	defer conn.Close()
	jobs := make(chan *paho.Publish, math.MaxUint16) // as many as MQTT can have in flight
	client := paho.NewClient(paho.ClientConfig{Conn: conn})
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
			err = answer(ctx, client, job, stop == nil)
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
