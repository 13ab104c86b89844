package admin

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

// console runs each command at another node.
type console struct {
	*testing.T
	nodes []*harness.Node
	turn  int
}

// expect checks the exit code and the output of a command, and returns the last group of the pattern.
func (c *console) expect(line string, code int, pattern string) string {
	c.Helper()
	c.turn++
	out, got := harness.Command(c, c.nodes[c.turn%len(c.nodes)], strings.Fields(line)...)
	c.Logf("flotilla %s\n%s", line, out)
	match := regexp.MustCompile(pattern).FindStringSubmatch(out)
	if got != code || match == nil {
		c.Fatalf("exit code %d, want %d and %q", got, code, pattern)
	}
	return match[len(match)-1]
}

func (c *console) await(line, pattern string) {
	c.Helper()
	waitSparingly(c, line, func(context.Context) error {
		if out, _ := harness.Command(c, c.nodes[0], strings.Fields(line)...); !regexp.MustCompile(pattern).MatchString(out) {
			return errors.New(out)
		}
		return nil
	})
}

func (c *console) publish(topic string, props view.Properties, payloads ...string) {
	c.Helper()
	api, err := client.New(client.Options{Endpoints: []string{"http://" + c.nodes[0].AdminAddr()}})
	if err != nil {
		c.Fatal(err)
	}
	defer api.CloseIdle()
	for _, p := range payloads {
		if _, err := api.Publish(c.Context(), view.Message{Topic: topic, Payload: p, QoS: 1, Properties: props}); err != nil {
			c.Fatal(err)
		}
	}
}

func TestStreamAndQueueCommands(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	nodes := harness.Start(t, harness.Options{Nodes: 3}).Nodes
	var plain view.Properties
	repeated := view.Properties{User: map[string]string{"flotilla-id": "7"}}

	t.Run("stream", func(t *testing.T) {
		c := console{T: t, nodes: nodes}
		c.expect("stream create plant --filter plant/#", 2, "needs --max-age")
		c.expect("stream create plant --filter plant/# --max-age 500ms", 2, "whole seconds")
		c.expect("stream create plant --filter plant/#/x --max-age 7d", 2, "filter")
		c.expect("stream create plant --filter plant/# --max-age 7d --max-bytes 1GiB --partitions 2 --dedup-window 5m", 0, "created")
		c.publish("plant/1", repeated, "one", "again")
		c.publish("plant/2", plain, "two", "\x1b[2J")
		c.expect("stream set plant --max-age 0", 0, "changed")
		c.expect("stream ls", 0, `plant +plant/# +3 +\d+ +- +1GiB`)
		c.expect("stream show plant", 0, `(?s)DEDUP-WINDOW +5m\nDUPLICATES +1\n.*NEXT\n0 .*\n1 `)
		c.expect("stream read plant --filter plant/2 --since 1h --no-headers", 0, `^.* two\n.* \\x1b\[2J\n$`)
		c.expect("stream read plant --until 1h --no-headers", 0, `^$`)
		c.expect("stream read plant --filter plant/1 -o json", 0, `"payload_base64": "b25l"`)
		c.expect("explain topic plant/1", 0, "stream plant")
		c.expect("stream rm plant", 8, "--yes")
		c.expect("stream rm plant --yes", 0, "removed")
		c.expect("stream read plant", 4, "plant")
	})
	t.Run("delayed", func(t *testing.T) {
		c := console{T: t, nodes: nodes}
		c.publish("$delayed/3600/valve/1", plain, "open")
		c.publish("$delayed/3600/valve/2", plain, "close")
		c.expect("delayed ls", 0, `^ID +DUE +TOPIC +PAYLOAD\n`)
		c.expect("delayed ls -o wide", 0, `^ID +DUE +PUBLISHED +RETAIN +TOPIC +QOS +FLOTILLA-ID +BYTES +CLIENT +USER +HELD +PAYLOAD\n`)
		id := c.expect("delayed ls --filter valve/1 --no-headers", 0, `^(\S+) .* valve/1 +open\n$`)
		c.expect("delayed cancel -y "+id, 0, "cancelled")
		c.expect("delayed cancel -y "+id, 4, id)
		c.expect("delayed ls --no-headers", 0, `^.* close\n$`)
		c.expect("delayed cancel", 2, "either an ID")
		c.expect("delayed cancel --filter valve/# --user= --yes", 2, "--user")
		c.expect("delayed cancel --filter valve/# --dry-run", 0, "would be cancelled: 1")
		c.expect("delayed cancel --filter valve/# --yes", 0, "messages cancelled: 1")
	})
	t.Run("queue", func(t *testing.T) {
		c := console{T: t, nodes: nodes}
		c.expect("share create workers --filter jobs/# --ack-timeout 30s --delivery-limit 3 --dead-letter-expired --dedup-window 5m", 0, "created")
		c.expect("share set workers --delivery-limit 0 --strategy sticky", 0, "changed")
		c.expect("share show workers", 0, `sticky\nACK-TIMEOUT +30s\nDELIVERY-LIMIT +-\nDEAD-LETTER-EXPIRED +true\n`)
		c.publish("jobs/1", repeated, "job", "again")
		c.publish("jobs/1", view.Properties{ExpiryS: new(uint32(1))}, "a", "b", "c")
		c.await("share ls -o wide --name workers", ` 3\n$`)
		c.expect("share remove -y workers "+c.expect("share messages workers --no-headers", 0, `^(\S+) .* job\n$`), 0, "removed")
		c.publish("jobs/1", plain, "x", "y")
		c.expect("share purge workers", 8, "--yes")
		c.expect("share purge workers --yes", 0, " 2 dropped")
		c.expect("share set -y workers --dead-letter-expired=false", 0, "changed") // a retried message expires again
		c.expect("share remove -y workers --dead "+c.expect("share messages workers --dead", 0, `\n(\S+) +expired .* a\n`), 0, "removed")
		c.expect("share retry workers "+c.expect("share messages workers --dead", 0, `\n(\S+) .* b\n`), 0, " 1 retried")
		c.expect("share retry workers", 0, " 1 retried")
		c.publish("jobs/1", plain, "stays")
		c.expect("share purge workers --dead --yes", 0, " 0 dropped")
		c.expect("share rm -y workers", 0, "removed")
	})
	t.Run("answers", func(t *testing.T) {
		c := console{T: t, nodes: nodes}
		c.expect("share create keyed --filter keyed/# --ack later", 2, "explicit or puback")
		c.expect("share create keyed --filter keyed/# --ack explicit --order-key 2", 0, "created")
		c.publish("keyed/7/a", plain, "a", "b", "c")
		c.expect("share pause keyed", 0, "paused")
		c.expect("share set keyed --delivery-limit 3", 0, "changed")
		c.await("share show keyed", `ACK +explicit\nORDER-KEY +2\nBLOCKING-KEY +"7" \(2 jobs wait\)\nDEAD-LETTER-QUEUE +-\nPAUSED +true\n`)
		c.expect("share retry-now keyed", 0, " 0 retried")
		c.expect("share resume keyed", 0, "resumed")
		c.await("share show keyed", `PAUSED +false\n`)
		c.expect("share rm keyed --yes", 0, "removed")
	})
	t.Run("backfill", func(t *testing.T) {
		c := console{T: t, nodes: nodes}
		c.expect("stream create orders --filter orders/# --max-age 1h", 0, "created")
		c.publish("orders/1", plain, "a", "b")
		c.expect("stream backfill orders --share billing", 4, "billing")
		c.expect("share create billing --filter orders/+ --partitions 1", 0, "created")
		c.expect("stream backfill orders --share billing --until 1h --wait", 0, "done: .* 0 queued")
		id := c.expect("stream backfill orders --share billing --since 1h --wait", 0, `backfill/(\S+) done: .* 2 queued`)
		c.expect("share messages billing --no-headers", 0, `^.* a\n.* b\n$`)
		c.expect("backfill cancel -y "+id, 1, "too late")

		c.expect("settings set -y share.max_messages 2", 0, "") // the next backfill must wait for a worker
		id = c.expect("stream backfill orders --share billing", 0, `backfill/(\S+) running`)
		c.await("backfill show "+id, "WAITING")
		c.expect("backfill cancel -y "+id, 0, "cancelled")
		c.expect("backfill ls", 0, id+` +orders +billing +cancelled`)
	})
}
