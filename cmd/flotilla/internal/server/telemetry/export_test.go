package telemetry

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func hang(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestReceiverThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, 1, 100_000)
		f.answerWith(hang)
		start := time.Now()
		for i := range maxQueued + 100 {
			f.publish(message(strconv.Itoa(i), "x"))
		}
		queued, full := metric(t, f.metrics, "queued", ""), metric(t, f.metrics, "dropped_total", "queue_full")
		if queued != maxQueued || full != 100 || time.Since(start) != 0 {
			t.Errorf("%d spans are queued and %d dropped, after %v", queued, full, time.Since(start))
		}
		f.running.Load().stop()
		if failed := metric(t, f.metrics, "dropped_total", "export_failed"); failed != maxQueued || time.Since(start) != stopTimeout {
			t.Errorf("stop took %v and dropped %d spans", time.Since(start), failed)
		}
	})
}

func TestReceiverThatFailsAndRecovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, 1, 2000)
		f.answerWith(func(context.Context) error { return errors.New("connection refused") })
		for range 50 { // 100 s
			f.publish(message("a", "x"))
			f.take()
		}
		if lines, failed := f.logs.Len(), metric(t, f.metrics, "dropped_total", "export_failed"); lines != 2 || failed != 50 {
			t.Errorf("%d log lines, %d dropped spans", lines, failed)
		}
		f.answerWith(nil)
		f.publish(message("a", "x"))
		f.expect(t, "publish/a")
		if f.logs.FilterMessage("spans are exported again").Len() != 1 || metric(t, f.metrics, "exported_total", "") != 1 {
			t.Errorf("the log has %v", f.logs.All())
		}
	})
}

func TestStopDoesNotWaitForAReceiverThatFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, 1, 2000)
		f.answerWith(hang)
		f.publish(message("a", "x"))
		time.Sleep(2 * exportTimeout)
		f.publish(message("a", "x"))
		start := time.Now()
		f.running.Load().stop()
		if time.Since(start) != 0 {
			t.Errorf("stop took %v", time.Since(start))
		}
	})
}

func TestBadConfigurationShowsNoSecret(t *testing.T) {
	empty := filepath.Join(t.TempDir(), "empty")
	if err := os.WriteFile(empty, []byte("\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	const url = "https://127.0.0.1:1"
	for want, c := range map[string]Config{
		"endpoint: the URL must begin":         {Endpoint: "localhost:4318"},
		"endpoint: the URL must not contain":   {Endpoint: "https://me:hunter2@127.0.0.1:1"},
		"headers: header 1 must have the form": {Endpoint: url, Headers: "Authorization: Basic hunter2=="},
		"headers: header 2 has an empty":       {Endpoint: url, Headers: "a=b,c=hunter2%0A"},
		"headers: header 2 repeats":            {Endpoint: url, Headers: "a=b,A=hunter2"},
		"headers: the node sets":               {Endpoint: url, Headers: "host=hunter2"},
		"headers_file: the file contains no":   {Endpoint: url, HeadersFile: empty},
		"headers_file: ":                       {Endpoint: url, HeadersFile: empty + ".missing"},
		"ca: ":                                 {Endpoint: url, CA: empty},
	} {
		if _, err := New(c); err == nil || !strings.HasPrefix(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
