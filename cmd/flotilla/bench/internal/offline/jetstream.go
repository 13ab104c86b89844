package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"time"
)

// jetStream appends the load of stream to a JetStream stream. It speaks the NATS protocol, because the MQTT
// listener of nats-server is not its fastest path. m.urls are HOST:PORT.
func (m *measurement) jetStream(ctx context.Context) error {
	var conns []*natsConn
	defer func() {
		for _, c := range conns {
			_ = c.conn.Close() // No reply is outstanding.
		}
	}()
	for i := range logPublishers {
		c, err := dialNATS(ctx, m.urls[i%len(m.urls)], fmt.Sprint("reply.", i))
		if err != nil {
			return err
		}
		conns = append(conns, c)
	}
	conns[0].request("$JS.API.STREAM.CREATE.log", []byte(`{"name":"log","subjects":["log.*"],"storage":"file","num_replicas":3}`))
	if err := conns[0].awaitReply(); err != nil {
		return err
	}
	if _, err := m.settle(); err != nil {
		return err
	}
	var acked atomic.Int64
	began := time.Now()
	err := eachDevice(ctx, len(conns), len(conns), func(_ context.Context, i int) error {
		subject, payload, random := fmt.Sprint("log.t", i), make([]byte, m.size), rand.NewChaCha8([32]byte{byte(i)})
		for inFlight := 0; ; inFlight-- {
			for ; inFlight < window && time.Since(began) < m.duration; inFlight++ {
				_, _ = random.Read(payload) // It cannot fail.
				conns[i].request(subject, payload)
			}
			if inFlight == 0 {
				return nil
			}
			if err := conns[i].awaitReply(); err != nil {
				return err
			}
			acked.Add(1)
		}
	})
	if err == nil {
		result(appendTitle, float64(acked.Load())/time.Since(began).Seconds())
	}
	return err
}

// natsConn sends requests whose replies are one line of JSON.
type natsConn struct {
	conn    net.Conn
	replyTo string
	lines   *bufio.Reader
	unsent  []byte
}

func dialNATS(ctx context.Context, addr, replyTo string) (*natsConn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	c := &natsConn{conn: conn, replyTo: replyTo}
	c.lines, c.unsent = bufio.NewReaderSize(c, 1<<16), fmt.Appendf(nil, "CONNECT {\"verbose\":false}\r\nSUB %s 1\r\n", replyTo)
	return c, nil
}

// Read sends the collected requests before it waits for input.
func (c *natsConn) Read(p []byte) (int, error) {
	if _, err := c.conn.Write(c.unsent); err != nil {
		return 0, err
	}
	c.unsent = c.unsent[:0]
	return c.conn.Read(p)
}

func (c *natsConn) request(subject string, payload []byte) {
	c.unsent = fmt.Appendf(c.unsent, "PUB %s %s %d\r\n%s\r\n", subject, c.replyTo, len(payload), payload)
}

func (c *natsConn) awaitReply() error {
	for {
		switch line, err := c.lines.ReadSlice('\n'); {
		case err != nil:
			return err
		case line[0] == '-', bytes.Contains(line, []byte(`"error"`)):
			return fmt.Errorf("nats-server: %s", bytes.TrimSpace(line))
		case line[0] == '{':
			return nil
		case bytes.HasPrefix(line, []byte("PING")):
			c.unsent = append(c.unsent, "PONG\r\n"...)
		}
	}
}
