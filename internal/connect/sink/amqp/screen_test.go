package amqp

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func long(text string) string {
	return string(binary.BigEndian.AppendUint32(nil, uint32(len(text)))) + text
}

// delivery is a content header with a content type, headers and a delivery mode, and then a body.
func delivery(headers string) string {
	properties := "\x00\x3c" + strings.Repeat("\x00", 9) + "\x01\xb0\x00\x03a/b" + long(headers) + "\x02"
	return "\x02\x00\x01" + long(properties) + "\xce\x03\x00\x01" + long("\x02") + "\xce"
}

func nested(levels int) (table string) {
	for range levels {
		table = "\x01aF" + long(table)
	}
	return table
}

func screened(stream io.Reader) ([]byte, error) {
	s := &screen{in: bufio.NewReader(stream)}
	s.frameBytes.Store(10_000)
	return io.ReadAll(s)
}

func TestScreenRemovesOnlyUnreadableHeaders(t *testing.T) {
	fullFrame := 10_000 - len(delivery("\x01aS"+long(""))) + 9
	scalars := "Vt1b1B1s12u12I1234i1234f1234D12345l12345678d12345678T12345678x" + long("1")
	for name, c := range map[string]struct {
		headers  string
		readable bool
	}{
		"empty":        {"", true},
		"every kind":   {"\x00A" + long(scalars), true},
		"deepest":      {nested(32), true},
		"too deep":     {nested(33), false},
		"longest":      {"\x01aA" + long(strings.Repeat("V", 8192)), true},
		"too long":     {"\x01aA" + long(strings.Repeat("V", 8193)), false},
		"largest":      {"\x01aS" + long(strings.Repeat("x", fullFrame)), true},
		"too large":    {"\x01aS" + long(strings.Repeat("x", fullFrame+1)), false},
		"unknown kind": {"\x01aL12345678", false},
		"cut name":     {"\x09a", false},
		"cut value":    {"\x01aS\xff\xff\xff\xff", false},
	} {
		want := delivery(c.headers)
		if !c.readable {
			want = delivery("\x15" + unreadableHeader + "V")
		}
		got, err := screened(iotest.OneByteReader(strings.NewReader(delivery(c.headers) + delivery(""))))
		if want += delivery(""); string(got) != want || err != nil {
			t.Errorf("%s: got %.200q, error %v, want %.200q", name, got, err, want)
		}
	}
}

func TestScreenSurvivesDamagedFrames(t *testing.T) {
	good := []byte(delivery(nested(2) + "\x01bA" + long("S"+long("text"))))
	for i := range good {
		for b := range 256 {
			damaged := bytes.Clone(good)
			damaged[i] = byte(b)
			if got, _ := screened(bytes.NewReader(damaged)); len(got) > len(good)+len(unreadableHeader)+2 {
				t.Errorf("%q has become %q", damaged, got)
			}
		}
	}
}
