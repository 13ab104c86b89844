package main

import (
	"encoding/base64"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

func TestWholePayloadCell(t *testing.T) {
	long := strings.Repeat("x", 1000)
	for payload, want := range map[string]string{long: long, "\xff\x00": "base64:/wA=", "": "(0 bytes)"} {
		m := view.StoredMessage{PayloadBytes: len(payload), PayloadBase64: base64.StdEncoding.EncodeToString([]byte(payload))}
		if got := wholePayloadCell(m); got != want {
			t.Errorf("got %.40q, want %.40q", got, want)
		}
	}
}
