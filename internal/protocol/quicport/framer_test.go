package quicport

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// frame feeds a stream to a framer in pieces. It returns a description of each head, and the bytes that a writer
// would pass on.
func frame(stream []byte, piece int) (heads []string, passed []byte) {
	var f framer
	for p := range slices.Chunk(stream, piece) {
		for len(p) > 0 {
			n, h, ok := f.next(p)
			if ok {
				heads = append(heads, fmt.Sprintf("%v %d id=%d qos=%d %q %v %d",
					h.kind, h.size, h.id, h.qos, h.topic, h.refusal, len(h.packet)))
				passed = append(passed, h.earlier...)
			}
			if !f.inHead() {
				passed = append(passed, p[:n]...)
			}
			p = p[n:]
		}
	}
	return heads, append(passed, f.part...)
}

func samplePackets() []byte {
	return slices.Concat(
		encode(publish("a/b", "", 0, 0)), encode(publish("c", strings.Repeat("x", 200), 2, 258)), encode(&mqtt.Pingreq{}),
		encode(&mqtt.Pubrec{PacketID: 3}), encode(&mqtt.Pubrec{PacketID: 4, Code: mqtt.QuotaExceeded}),
		encode(&mqtt.Unsubscribe{PacketID: 5, Filters: []string{"d"}}),
	)
}

func TestFramerFindsTheHeads(t *testing.T) {
	want := []string{
		`PUBLISH 8 id=0 qos=0 "a/b" false 0`, `PUBLISH 209 id=258 qos=2 "c" false 0`, `PINGREQ 2 id=0 qos=0 "" false 0`,
		`PUBREC 4 id=3 qos=0 "" false 0`, `PUBREC 5 id=4 qos=0 "" true 0`, `UNSUBSCRIBE 8 id=5 qos=0 "" false 8`,
	}
	for piece := 1; piece <= len(samplePackets()); piece++ {
		if got, passed := frame(samplePackets(), piece); !slices.Equal(got, want) || !bytes.Equal(passed, samplePackets()) {
			t.Fatalf("in pieces of %d:\n%s", piece, strings.Join(got, "\n"))
		}
	}
}

// FuzzFramer checks that no input loses bytes, and that the heads do not depend on how the input is cut.
func FuzzFramer(f *testing.F) {
	f.Add(samplePackets(), byte(2))
	f.Add([]byte{0x32, 3, 0xFF, 0xFF, 1, 0x30, 1, 0, 0x82, 0, 0x50, 1, 0, 0x30, 0xFF, 0xFF, 0xFF, 0xFF, 0xC0, 0}, byte(0))
	f.Fuzz(func(t *testing.T, stream []byte, piece byte) {
		whole, _ := frame(stream, len(stream)+1)
		if heads, passed := frame(stream, 1+int(piece)); !slices.Equal(heads, whole) || !bytes.Equal(passed, stream) {
			t.Errorf("in pieces: %q, % X\nas a whole: %q", heads, passed, whole)
		}
	})
}
