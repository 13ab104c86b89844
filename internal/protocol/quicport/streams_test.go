package quicport

import (
	"bytes"
	"errors"
	"io"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func car() *mqtt.Connect {
	return &mqtt.Connect{ClientID: "car", HasSessionExpiry: true, SessionExpiry: 3600}
}

func TestAnswersArriveOnTheStreamOfTheirRequest(t *testing.T) {
	for _, version := range []mqtt.Version{mqtt.V311, mqtt.V5} {
		simulate(t, nil, func(t *testing.T, r *rig) {
			d := r.dial()
			control := sessiontest.NewClient(d.NC, version)
			control.Connect(t, car())
			pub, sub := sessiontest.NewClient(d.open().NC, version), sessiontest.NewClient(d.open().NC, version)
			sub.Subscribe(t, 2, "a/+")
			pub.MustSend(t, publish("a/1", "once", 2, 7))
			sessiontest.Expect[*mqtt.Pubrec](t, pub)
			pub.MustSend(t, &mqtt.Pubrel{PacketID: 7})
			sessiontest.Expect[*mqtt.Pubcomp](t, pub)
			id := sub.ExpectPublish(t, "a/1", "once").PacketID
			sub.MustSend(t, &mqtt.Pubrec{PacketID: id})
			sessiontest.Expect[*mqtt.Pubrel](t, sub)
			sub.MustSend(t, &mqtt.Pubcomp{PacketID: id}, &mqtt.Unsubscribe{PacketID: 8, Filters: []string{"a/+"}})
			sessiontest.Expect[*mqtt.Unsuback](t, sub)
			for _, c := range []*sessiontest.Client{pub, control, sub} {
				c.MustSend(t, publish("nobody", "", 1, 7))
				sessiontest.Expect[*mqtt.Puback](t, c)
				ping(t, c)
			}
		})
	}
}

func TestMessagesArriveOnTheStreamOfTheirSubscription(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		d, server := r.connect(car()), r.local("server")
		plain, shared := d.open(), d.open()
		d.Subscribe(t, 0, "control")
		plain.Subscribe(t, 0, "maps/#")
		shared.Subscribe(t, 0, "$share/cars/jobs")
		deliver := func(topic, payload string, to *sessiontest.Client) {
			t.Helper()
			server.MustSend(t, publish(topic, payload, 0, 0))
			to.ExpectPublish(t, topic, payload)
		}
		deliver("control", "1", d.Client)
		deliver("maps/north", strings.Repeat("2", 300<<10), plain)
		deliver("jobs", "3", shared)

		d.Subscribe(t, 0, "maps/#")
		deliver("maps/north", "4", d.Client)
		shared.Close()
		shared.ExpectClosed(t)
		deliver("jobs", "5", d.Client)
	})
}

func TestATopicKeepsItsStreamUntilItsMessagesAreAcknowledged(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		d, server := r.connect(car()), r.local("server")
		d.Subscribe(t, 1, "orders/+")
		server.MustSend(t, publish("orders/a", "1", 1, 1))
		first := d.ExpectPublish(t, "orders/a", "1")
		data := d.open()
		data.Subscribe(t, 1, "orders/+")
		server.MustSend(t, publish("orders/a", "2", 1, 2), publish("orders/b", "3", 1, 3))
		second := d.ExpectPublish(t, "orders/a", "2")
		data.ExpectPublish(t, "orders/b", "3")
		d.MustSend(t, &mqtt.Puback{PacketID: first.PacketID}, &mqtt.Puback{PacketID: second.PacketID})
		ping(t, d.Client)
		server.MustSend(t, publish("orders/a", "4", 1, 4))
		data.ExpectPublish(t, "orders/a", "4")
	})
}

func TestMessagesWithTopicAliasesStayOnTheControlStream(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		d := r.connect(&mqtt.Connect{ClientID: "car", TopicAliasMaximum: 1})
		d.open().Subscribe(t, 0, "maps")
		r.local("server").MustSend(t, publish("maps", "1", 0, 0))
		d.ExpectPublish(t, "maps", "1")
	})
}

func TestTheSubscriptionsOfDataStreamsAreBounded(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		d, server := r.connect(car()), r.local("server")
		data := d.open()
		var filters []string
		for i := range maxFilters + 1 {
			filters = append(filters, strconv.Itoa(i))
		}
		data.Subscribe(t, 0, filters...)
		server.MustSend(t, publish(filters[maxFilters-1], "", 0, 0), publish(filters[maxFilters], "", 0, 0))
		data.ExpectPublish(t, filters[maxFilters-1], "")
		d.ExpectPublish(t, filters[maxFilters], "")
	})
}

func TestDataStreamsWaitForConnect(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		d := r.dial()
		early := d.open()
		early.MustSend(t, publish("speed", "80", 1, 1))
		early.ExpectNothing(t, time.Second)
		d.Connect(t, car())
		sessiontest.Expect[*mqtt.Puback](t, early)
	})
}

func TestAnIncompletePacketDelaysNoOtherStream(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		d := r.connect(car())
		slow, packet := d.open(), encode(publish("photo", strings.Repeat("p", 20<<10), 1, 1))
		for _, piece := range [][]byte{packet[:1], packet[1:6], packet[6 : len(packet)-1]} {
			check(t, slow.SendRaw(piece))
			time.Sleep(time.Second)
			ping(t, d.Client)
		}
		check(t, slow.SendRaw(packet[len(packet)-1:]))
		sessiontest.Expect[*mqtt.Puback](t, slow)
	})
}

func TestLargePacketsOnAllStreamsAtOnceArriveWhole(t *testing.T) {
	const size, rounds = 2 * maxWindow, 2 // the first round makes the windows grow
	simulate(t, nil, func(t *testing.T, r *rig) {
		d, watcher := r.connect(car()), r.local("watcher")
		watcher.Subscribe(t, 1, "#")
		streams := []*sessiontest.Client{d.Client}
		for len(streams) < maxStreams {
			streams = append(streams, d.open())
		}
		if _, err := d.qc.OpenStream(); err == nil {
			t.Errorf("the server allows more than %d streams", maxStreams)
		}
		var senders sync.WaitGroup
		defer senders.Wait()
		defer func() { _ = d.qc.CloseWithError(0, "") }() // it ends the senders after a failure
		for i, s := range streams {
			senders.Go(func() {
				name := string(rune('a' + i))
				for round := range rounds {
					_ = s.Send(publish(name, strings.Repeat(name, size), 1, uint16(1+i*rounds+round)))
				}
			})
		}
		for range maxStreams * rounds {
			p := sessiontest.Expect[*mqtt.Publish](t, watcher)
			if !bytes.Equal(p.Payload, bytes.Repeat(p.Topic, size)) {
				t.Fatalf("the payload of %s is mixed with another", p.Topic)
			}
			watcher.MustSend(t, &mqtt.Puback{PacketID: p.PacketID})
		}
		for _, s := range streams {
			for range rounds {
				sessiontest.Expect[*mqtt.Puback](t, s)
			}
		}
	})
}

func TestAStalledSessionStopsAllStreams(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		d := r.connect(car())
		defer r.cluster.FillLanes()()
		flood, sent := bytes.Repeat(encode(publish("a", strings.Repeat("x", 1000), 1, 1)), 1000), 0
		for range maxStreams - 1 {
			s := d.open()
			check(t, s.NC.SetWriteDeadline(time.Now().Add(time.Second)))
			n, _ := s.NC.Write(flood)
			sent += n
		}
		if most := maxStreams * (initialWindow + wholeLimit + chunkSize); sent < initialWindow || sent > most {
			t.Errorf("the server took %d bytes, want at most %d", sent, most)
		}
	})
}

func TestAFinishedStreamGetsItsAnswerAndMakesRoomForAnother(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		d := r.connect(car())
		for i := range 3 * maxStreams {
			s := d.open()
			s.MustSend(t, publish("speed", "80", 1, uint16(1+i)))
			s.Close()
			sessiontest.Expect[*mqtt.Puback](t, s)
			if _, err := s.Recv(); !errors.Is(err, io.EOF) {
				t.Fatalf("after the answer: %v", err)
			}
		}
	})
}

func TestADataStreamThatEndsInsideAPacketClosesTheConnection(t *testing.T) {
	for _, size := range []int{100, 2 * wholeLimit} {
		simulate(t, nil, func(t *testing.T, r *rig) {
			d := r.connect(car())
			s, packet := d.open(), encode(publish("photo", strings.Repeat("p", size), 1, 1))
			check(t, s.SendRaw(packet[:len(packet)-2]))
			s.Close()
			time.Sleep(time.Second)
			_ = d.Send(&mqtt.Pingreq{}) // its two bytes must not complete the packet
			if err := d.closedBy(); !strings.Contains(err.Error(), errTruncated.Error()) || r.cluster.Published() != 0 {
				t.Errorf("%d messages were published, and the connection ended with %v", r.cluster.Published(), err)
			}
		})
	}
}

func TestAMalformedPacketOnADataStreamIsAProtocolError(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		d := r.connect(car())
		check(t, d.open().SendRaw([]byte{0x30, 0xFF, 0xFF, 0xFF, 0xFF}))
		d.ExpectDisconnect(t, mqtt.MalformedPacket)
	})
}

func TestAStoppedStreamLosesNoMessage(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		d, server := r.connect(car()), r.local("server")
		idle, busy := d.open(), d.open()
		idle.Subscribe(t, 1, "idle")
		busy.Subscribe(t, 1, "busy")
		idle.NC.(streamConn).CancelRead(0)
		time.Sleep(time.Second)
		server.MustSend(t, publish("idle", "1", 1, 1))
		d.MustSend(t, &mqtt.Puback{PacketID: d.ExpectPublish(t, "idle", "1").PacketID})

		server.MustSend(t, publish("busy", "2", 1, 2))
		time.Sleep(time.Second)
		busy.NC.(streamConn).CancelRead(0)
		if err := d.closedBy(); !strings.Contains(err.Error(), errStopped.Error()) {
			t.Errorf("the connection ended with %v", err)
		}
		r.connect(car()).ExpectPublish(t, "busy", "2")
	})
}
