package main

import (
	"bytes"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
)

// toyGateway is an MQTT-SN gateway on loopback that accepts connections, and leaves the rest to a test.
type toyGateway struct {
	url string

	mu   sync.Mutex
	seen []mqttsn.Packet
}

func newToyGateway(t *testing.T, answer func(mqttsn.Packet) []mqttsn.Packet) *toyGateway {
	socket, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	g := &toyGateway{url: "mqtt-sn://" + socket.LocalAddr().String()}
	var wg sync.WaitGroup
	t.Cleanup(func() { _ = socket.Close(); wg.Wait() })
	wg.Go(func() {
		for {
			buf := make([]byte, 512)
			n, from, err := socket.ReadFrom(buf)
			if err != nil {
				return
			}
			p, err := mqttsn.Decode(buf[:n])
			if err != nil {
				t.Errorf("the command sent %x: %v", buf[:n], err)
				continue
			}
			g.mu.Lock()
			g.seen = append(g.seen, p)
			g.mu.Unlock()
			answers := answer(p)
			switch p.(type) {
			case *mqttsn.Connect:
				answers = append(answers, &mqttsn.Connack{})
			case *mqttsn.Pingreq:
				answers = append(answers, &mqttsn.Pingresp{})
			case *mqttsn.Disconnect:
				answers = append(answers, &mqttsn.Disconnect{})
			}
			for _, a := range answers {
				b, _ := mqttsn.Encode(a)
				_, _ = socket.WriteTo(b, from)
			}
		}
	})
	return g
}

func (g *toyGateway) saw(match func(mqttsn.Packet) bool) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.ContainsFunc(g.seen, match)
}

func runSNCommand(t *testing.T, line string) (code int, stdout, stderr string) {
	var out, errOut bytes.Buffer
	code = run(t.Context(), strings.Fields("flotilla "+line), strings.NewReader(""), &out, &errOut)
	return code, out.String(), errOut.String()
}

func TestMQTTSNFlagsAreRefusedNotIgnored(t *testing.T) {
	t.Setenv(pskVar, "")
	g := newToyGateway(t, func(mqttsn.Packet) []mqttsn.Packet { return nil })
	addr, key := strings.TrimPrefix(g.url, "mqtt-sn://"), filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(key, []byte("pump:5ec2e7\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	expand := strings.NewReplacer("SN", g.url, "DTLS", "dtls://"+addr, "TCP", "mqtt://"+addr, "KEY", key)
	for line, want := range map[string]string{
		"pub -b SN -t a -m x --username u":                  "--username does not work",
		"pub -b SN -t a -m x --password-file KEY":           "--password-file does not work",
		"pub -b SN -t a -m x --mqtt-version 5":              "--mqtt-version does not work",
		"pub -b SN -t a -m x -D user.a=b":                   "--property does not work",
		"pub -b SN -t a -m x --cacert KEY":                  "--cacert needs dtls://",
		"pub -b SN -t a -m x --psk-identity u":              "--psk-identity needs dtls://",
		"pub -b SN,TCP -t a -m x":                           "cannot be mixed",
		"pub -b DTLS -b SN -t a -m x":                       "cannot be mixed",
		"pub -b SN/path -t a -m x":                          "want SCHEME://HOST:PORT",
		"pub -b SN -m x":                                    "either -t TOPIC or --topic-id N",
		"pub -b SN -t a --topic-id 1 -m x":                  "either -t TOPIC or --topic-id N",
		"pub -b SN --topic-id 65535 -m x":                   "from 1 to 65534",
		"pub -b SN -t a/b -q -1 -m x":                       "cannot register a topic",
		"pub -b SN -t ab -q -1 -i me -m x":                  "--id has no effect",
		"pub -b SN -t ab -q 3 -m x":                         "use -1, 0, 1 or 2",
		"pub -b DTLS -t a -m x --psk-identity u":            "needs a key",
		"pub -b DTLS -t a -m x --psk-file KEY":              "needs its identity",
		"pub -b DTLS -t a -m x --psk-identity u --cert KEY": "exclude each other",
		"sub -b DTLS -t a --psk-identity u --psk-file KEY":  "hexadecimal digits",
		"pub -b TCP -t ab -q -1 -m x":                       "--qos -1 needs MQTT-SN",
		"pub -b TCP --topic-id 1 -m x":                      "--topic-id needs MQTT-SN",
		"pub -b TCP -t a -m x --psk-identity u":             "needs MQTT-SN over DTLS",
		"sub -b TCP -t a --sleep 1s":                        "--sleep needs MQTT-SN",
		"sub -b SN -t a -W 1s --no-retained":                "--no-retained does not work",
		"sub -b SN -t a -W 1s -q -1":                        "use 0, 1 or 2",
		"sub -b SN -t a -W 1s -i me --session-expiry 1h":    "cannot ask for an expiry time",
		"sub -b SN -t a -W 1s --sleep 19h":                  "from 1s to 65535s",
	} {
		code, _, stderr := runSNCommand(t, expand.Replace(line))
		if code != exitUsage || !strings.Contains(stderr, want) || strings.Contains(stderr, "5ec2e7") {
			t.Errorf("%s: exit code %d, %q; want %q", line, code, stderr, want)
		}
	}
	if g.saw(func(mqttsn.Packet) bool { return true }) {
		t.Error("a refused command sent a packet")
	}
}

func TestPubOverMQTTSNExitsWithTheOutcome(t *testing.T) {
	g := newToyGateway(t, func(p mqttsn.Packet) []mqttsn.Packet {
		if p, ok := p.(*mqttsn.Publish); ok && p.TopicType == mqttsn.TopicPredefined && p.TopicID <= 4 {
			return []mqttsn.Packet{&mqttsn.Puback{TopicID: p.TopicID, MsgID: p.MsgID, Code: mqttsn.ReturnCode(p.TopicID % 4)}}
		}
		return nil
	})
	for flags, want := range map[string]int{
		"-q 1 --topic-id 4": exitOK,
		"-q 1 --topic-id 1": exitFailed,
		"-q 2 --topic-id 2": exitNotFound,
		"-q 0 --topic-id 2": exitNotFound,
		"-q 1 --topic-id 3": exitAuth,
	} {
		if code, _, stderr := runSNCommand(t, "pub -m x -b "+g.url+" "+flags); code != want {
			t.Errorf("%s: exit code %d, want %d: %s", flags, code, want, stderr)
		}
	}
	// On a slow machine, the CONNECT may time out before the PUBLISH can.
	code, _, stderr := runSNCommand(t, "pub -m x -q 1 --topic-id 5 --timeout 200ms -b "+g.url)
	if code != exitTimeout && code != exitUnreachable {
		t.Errorf("without a PUBACK: exit code %d: %s", code, stderr)
	}
}

func TestSleepingSubAcknowledgesOnlyWhatItPrints(t *testing.T) {
	message := func(id uint16) mqttsn.Packet {
		return &mqttsn.Publish{QoS: 1, TopicType: mqttsn.TopicPredefined, TopicID: 7, MsgID: id, Data: []byte("x")}
	}
	g := newToyGateway(t, func(p mqttsn.Packet) []mqttsn.Packet {
		switch p := p.(type) {
		case *mqttsn.Subscribe:
			return []mqttsn.Packet{&mqttsn.Suback{QoS: p.QoS, TopicID: p.TopicID, MsgID: p.MsgID}}
		case *mqttsn.Pingreq:
			if p.ClientID == "me" {
				return []mqttsn.Packet{message(1), message(2)}
			}
		}
		return nil
	})
	code, stdout, stderr := runSNCommand(t,
		"sub --topic-id 7 -q 1 -i me --session-expiry never --sleep 1s -C 1 -W 60s -v -b "+g.url)
	if code != exitOK || stdout != "#7 x\n" {
		t.Fatalf("exit code %d, output %q: %s", code, stdout, stderr)
	}
	acked := func(id uint16) bool {
		return g.saw(func(p mqttsn.Packet) bool { ack, ok := p.(*mqttsn.Puback); return ok && ack.MsgID == id })
	}
	if !acked(1) || acked(2) {
		t.Errorf("acknowledged the first message: %v, the second: %v", acked(1), acked(2))
	}
	if !g.saw(func(p mqttsn.Packet) bool { d, ok := p.(*mqttsn.Disconnect); return ok && d.Duration == 1 }) ||
		g.saw(func(p mqttsn.Packet) bool { c, ok := p.(*mqttsn.Connect); return ok && c.CleanSession }) {
		t.Error("the command did not sleep in a persistent session")
	}
}
