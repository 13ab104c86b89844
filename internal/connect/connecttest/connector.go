package connecttest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// Write writes a file, or fails the test.
func Write(t testing.TB, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// Loader writes connect.yaml and the connector c. The cluster is a URL, or empty for a test that never
// connects to it.
func Loader(t testing.TB, cluster, connector string) *config.Loader {
	t.Helper()
	if cluster == "" {
		cluster = "cluster.invalid"
	}
	dir := t.TempDir()
	l := &config.Loader{Path: filepath.Join(dir, "connect.yaml"), Files: []string{filepath.Join(dir, "c.yaml")}}
	Write(t, l.Path, fmt.Sprintf("{cluster: {url: %q, name: hub}, instance: test, admin_addr: none}", cluster))
	Write(t, l.Files[0], connector)
	return l
}

// Load returns the connector c of a file.
func Load(t testing.TB, cluster, format string, args ...any) *config.Connector {
	t.Helper()
	all, err := Loader(t, cluster, fmt.Sprintf(format, args...)).Load()
	if err != nil {
		t.Fatal(err)
	}
	return all.Connectors[0]
}

// Message returns a message of the topic a/b with a fixed time, and an id that depends on the payload.
func Message(payload string) *message.Message {
	m := &message.Message{Topic: "a/b", Payload: []byte(payload)}
	m.SetID(message.FixedID(time.Unix(1, 0), payload, 0))
	return m
}

// Records renders a message for each payload.
func Records(t testing.TB, to sink.Sink, payloads ...string) []*sink.Record {
	t.Helper()
	records := make([]*sink.Record, len(payloads))
	for i, payload := range payloads {
		data, err := to.Render(rule.NewInput(Message(payload), rule.FormatJSON))
		if err != nil {
			t.Fatalf("render %s: %v", payload, err)
		}
		records[i] = &sink.Record{Data: data}
	}
	return records
}

// Class names what a connector does about an error: stored, dead, refused or retry.
func Class(err error) string {
	switch {
	case err == nil:
		return "stored"
	case sink.IsRejection(err):
		return "dead"
	case sink.IsRefusal(err):
		return "refused"
	default:
		return "retry"
	}
}

// Store stores a batch and returns the Class of each record, separated by spaces, and the error of the sink.
func Store(t testing.TB, to sink.Sink, payloads ...string) (string, error) {
	t.Helper()
	records := Records(t, to, payloads...)
	err := to.Store(t.Context(), records)
	classes := make([]string, len(records))
	for i, r := range records {
		if classes[i] = Class(err); r.Settled() {
			classes[i] = Class(r.Rejected)
		}
	}
	return strings.Join(classes, " "), err
}
