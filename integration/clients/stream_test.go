package clients

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

// TestStreamReplayAcrossAKilledNode kills the node of each client in the middle of a replay. The clients reconnect
// to another node by themselves, finish the replay, and continue with live messages.
func TestStreamReplayAcrossAKilledNode(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	needMosquitto(t)
	needMQTTJS(t)
	python := needPaho(t)
	const topics, stored, live = 4, 300, 20
	c := harness.Start(t, harness.Options{Nodes: 3})
	doomed, survivor := c.Nodes[0], c.Nodes[1]
	harness.MustCommand(t, survivor, "stream", "create", "s", "--filter", "t/#", "--max-age", "1h", "--partitions", "4")
	publish := func(first, count int) {
		var lines strings.Builder
		for i := range count {
			fmt.Fprintln(&lines, first+i)
		}
		ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
		defer cancel()
		for topic := range topics {
			args := append(harness.HostPort(t, survivor.MQTTAddr()), "-q", "1", "-l", "-t", fmt.Sprint("t/", topic))
			cmd := exec.CommandContext(ctx, "mosquitto_pub", args...)
			cmd.Stdin = strings.NewReader(lines.String())
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Fatalf("publish: %v: %s", err, out)
			}
		}
	}
	publish(0, stored)

	port := stallingBalancer(t, doomed.MQTTAddr(), survivor.MQTTAddr())
	mosquitto := "mosquitto_sub -h 127.0.0.1 -p " + port + " -v -c -q 1 "
	outputs := map[string]*harness.Output{}
	for name, line := range map[string]string{
		"mosquitto_sub 5":     mosquitto + "-V 5 -i m5 -t $stream/s -D subscribe user-property stream-offset earliest",
		"mosquitto_sub 3.1.1": mosquitto + "-V 311 -i m3 -t $stream/s@earliest/t/+",
		"Paho":                python + " -B python/stream.py " + port,
		"MQTT.js":             "node mqttjs/stream.mjs " + port,
	} {
		args := strings.Fields(line)
		cmd := exec.Command(args[0], args[1:]...)
		outputs[name] = new(harness.Output)
		cmd.Stdout, cmd.Stderr = outputs[name], os.Stderr
		startChild(t, cmd, nil)
	}
	await := func(least, most int) {
		for name, out := range outputs {
			harness.Wait(t, harness.Patience, name, func(context.Context) error {
				n, err := countInOrder(out.String())
				if err == nil && (n < least || n > most) {
					err = fmt.Errorf("it has %d messages, want %d to %d", n, least, most)
				}
				return err
			})
		}
	}
	await(20, topics*stored-1)
	if err := doomed.Kill(); err != nil {
		t.Fatal(err)
	}
	await(topics*stored, topics*stored)
	publish(stored, live)
	await(topics*(stored+live), topics*(stored+live))
}

// countInOrder counts the distinct lines "TOPIC NUMBER". A topic's numbers may repeat, but must not skip one.
func countInOrder(output string) (count int, err error) {
	next := map[string]int{}
	for line := range strings.Lines(output[:strings.LastIndexByte(output, '\n')+1]) {
		topic, payload, _ := strings.Cut(strings.TrimSpace(line), " ")
		if n, err := strconv.Atoi(payload); err != nil || n > next[topic] {
			return 0, harness.Never(fmt.Errorf("got %q, want number %d", line, next[topic]))
		} else if n == next[topic] {
			next[topic]++
			count++
		}
	}
	return count, nil
}

// stallingBalancer forwards connections to first or, once that is down, to second, and returns its port. Only 8 KiB
// from first reach a client, so messages are in flight when that node dies.
func stallingBalancer(t *testing.T, first, second string) (port string) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	t.Cleanup(func() { _ = l.Close(); all.Wait() })
	forward := func(client net.Conn) {
		defer client.Close()
		node, err := net.Dial("tcp", first)
		passed := io.LimitReader(node, 8<<10)
		if err != nil {
			if node, err = net.Dial("tcp", second); err != nil {
				return
			}
			passed = node
		}
		all.Go(func() { _, _ = io.Copy(node, client); _ = node.Close() })
		_, _ = io.Copy(client, passed)
		_, _ = io.Copy(io.Discard, node)
	}
	all.Go(func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			all.Go(func() { forward(client) })
		}
	})
	return strconv.Itoa(l.Addr().(*net.TCPAddr).Port)
}
