package main

import (
	"bytes"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func TestPubAndSubPrintTheReasonOfARefusal(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	defer func() { _ = l.Close() }()
	wg.Go(func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			refuseRequests(conn, "no\nstream")
			_ = conn.Close()
		}
	})
	for _, command := range []string{"sub -W 30s", "pub -m x -q 1", "pub -m x -q 2"} {
		var out, errOut bytes.Buffer
		args := strings.Fields("flotilla " + command + " -t t -b mqtt://" + l.Addr().String())
		code := run(t.Context(), args, strings.NewReader(""), &out, &errOut)
		if code != exitFailed || !strings.Contains(errOut.String(), `(0x97): no\nstream`) {
			t.Errorf("%s: exit code %d, %q", command, code, errOut.String())
		}
	}
}

func refuseRequests(conn net.Conn, reason string) {
	r := mqtt.NewReader(conn, mqtt.DefaultLimits())
	for p, err := r.Next(); err == nil; p, err = r.Next() {
		var answer mqtt.Packet
		switch p := p.(type) {
		case *mqtt.Connect:
			answer = &mqtt.Connack{}
		case *mqtt.Subscribe:
			answer = &mqtt.Suback{PacketID: p.PacketID, Codes: []mqtt.ReasonCode{mqtt.QuotaExceeded}, ReasonString: reason}
		case *mqtt.Publish:
			ack := &mqtt.Puback{PacketID: p.PacketID, Code: mqtt.QuotaExceeded, ReasonString: reason}
			if answer = ack; p.QoS == 2 {
				answer = (*mqtt.Pubrec)(ack)
			}
		case *mqtt.Pingreq:
			answer = &mqtt.Pingresp{}
		default:
			return
		}
		_ = mqtt.WritePacket(conn, mqtt.V5, answer)
	}
}
