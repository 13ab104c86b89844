package migrate

import (
	"errors"
	"fmt"
	"net"
	"os"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// replyTimeout is how long a broker may take to reply or to deliver.
const replyTimeout = 45 * time.Second

// wireClient is an MQTT connection that reads only when the test waits for something.
type wireClient struct {
	t       *testing.T
	conn    net.Conn
	in      *mqtt.Reader
	version mqtt.Version
	// got has the QoS of each copy of a message.
	got map[delivered][]byte
	// onPublish, if set, receives the messages instead of got.
	onPublish func(*mqtt.Publish)
	// packets counts what the broker has sent.
	packets int
	pubrec  mqtt.ReasonCode // of the latest QoS 2 publish
}

type delivered struct {
	topic, payload string
	retained       bool
}

func dialWire(t *testing.T, port int, version mqtt.Version) *wireClient {
	t.Helper()
	conn, err := net.DialTimeout("tcp", fmt.Sprintf("127.0.0.1:%d", port), replyTimeout)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	c := &wireClient{t: t, conn: conn, in: mqtt.NewReader(conn, mqtt.DefaultLimits()), version: version, got: map[delivered][]byte{}}
	c.in.SetVersion(version)
	return c
}

// send leaves it to the next read to notice a closed connection.
func (c *wireClient) send(p mqtt.Packet) {
	packet, err := mqtt.Append(nil, c.version, p)
	if err != nil {
		c.t.Fatal(err)
	}
	_ = c.conn.SetWriteDeadline(time.Now().Add(replyTimeout))
	_, _ = c.conn.Write(packet)
}

// read handles one packet. It describes a reply or the end of the connection, and returns "" for anything else.
func (c *wireClient) read() string {
	_ = c.conn.SetReadDeadline(time.Now().Add(replyTimeout))
	packet, err := c.in.Next()
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return "timeout"
	} else if err != nil {
		return "closed"
	}
	c.packets++
	switch p := packet.(type) {
	case *mqtt.Connack:
		return fmt.Sprintf("CONNACK %02x %t", byte(p.Code), p.SessionPresent)
	case *mqtt.Suback:
		return fmt.Sprintf("SUBACK %02x", byte(p.Codes[0]))
	case *mqtt.Unsuback:
		return fmt.Sprint("UNSUBACK ", p.Codes)
	case *mqtt.Puback:
		return fmt.Sprintf("ACK %02x", byte(p.Code))
	case *mqtt.Pubcomp:
		return fmt.Sprintf("ACK %02x", byte(max(p.Code, c.pubrec)))
	case *mqtt.Pingresp:
		return "PINGRESP"
	case *mqtt.Pubrec:
		if c.pubrec = p.Code; p.Code.Failed() {
			return fmt.Sprintf("ACK %02x", byte(p.Code))
		}
		c.send(&mqtt.Pubrel{PacketID: p.PacketID})
	case *mqtt.Pubrel:
		c.send(&mqtt.Pubcomp{PacketID: p.PacketID})
	case *mqtt.Publish:
		if c.onPublish != nil {
			c.onPublish(p)
		} else {
			m := delivered{string(p.Topic), string(p.Payload), p.Retain}
			c.got[m] = append(c.got[m], p.QoS)
		}
		switch p.QoS {
		case 1:
			c.send(&mqtt.Puback{PacketID: p.PacketID})
		case 2:
			c.send(&mqtt.Pubrec{PacketID: p.PacketID})
		}
	}
	return ""
}

// request sends packets and returns the next reply.
func (c *wireClient) request(packets ...mqtt.Packet) (reply string) {
	for _, p := range packets {
		c.send(p)
	}
	for reply == "" {
		reply = c.read()
	}
	return reply
}

// drain reads until two PINGREQs bring nothing else. Mosquitto, which has one thread, has then sent everything.
func (c *wireClient) drain() {
	for before := -3; c.packets > before+2; {
		before = c.packets
		for range 2 {
			if reply := c.request(&mqtt.Pingreq{}); reply != "PINGRESP" {
				c.t.Fatalf("%s: got %s, want PINGRESP", c.conn.RemoteAddr(), reply)
			}
		}
	}
}

// hangUp closes the connection, and waits until the broker has closed its side.
func (c *wireClient) hangUp(last ...mqtt.Packet) {
	for _, p := range last {
		c.send(p)
	}
	_ = c.conn.(*net.TCPConn).CloseWrite()
	if reply := c.request(); reply != "closed" {
		c.t.Fatalf("%s: got %s, want the end of the connection", c.conn.RemoteAddr(), reply)
	}
	_ = c.conn.Close()
}
