package server

import (
	"bytes"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
)

func TestLogLinesAreObjects(t *testing.T) {
	var buf bytes.Buffer
	lg, _, err := newLogger(&buf, "info", "json")
	if err != nil {
		t.Fatal(err)
	}
	lg.Debug("not shown")
	lg.With(zap.String("node", "n1")).Warn("disk is slow", zap.String("event", "raft.slow_fsync"), zap.Error(errors.New("late")), zap.Duration("took", time.Second))
	var line map[string]any
	if err := json.Unmarshal(buf.Bytes(), &line); err != nil {
		t.Fatalf("%v: %s", err, buf.String())
	}
	for k, want := range map[string]any{"level": "warn", "msg": "disk is slow", "event": "raft.slow_fsync", "node": "n1", "err": "late", "took": "1s"} {
		if line[k] != want {
			t.Errorf("%s is %v, want %v: %s", k, line[k], want, buf.String())
		}
	}
	if _, err := time.Parse(time.RFC3339, line["ts"].(string)); err != nil {
		t.Error(err)
	}
	if _, _, err := newLogger(&buf, "loud", "json"); !errors.Is(err, config.ErrInvalid) {
		t.Errorf("level loud: %v", err)
	}
}

func TestEventsAreLimited(t *testing.T) {
	var buf bytes.Buffer
	enc := zapcore.NewJSONEncoder(zapcore.EncoderConfig{MessageKey: "msg"})
	now := time.Unix(1000, 0)
	core := &limitedCore{
		levels: newLogLevels(zapcore.InfoLevel),
		Core:   zapcore.NewCore(enc, zapcore.AddSync(&buf), zap.InfoLevel),
		limit:  &limiter{seen: map[string]*window{}, now: func() time.Time { return now }},
	}
	lg := zap.New(core)
	named := lg.With(zap.String("event", "c.d"))
	for range 50 {
		lg.Info("x", zap.String("event", "a.b"))
		named.Info("y")
	}
	now = now.Add(time.Second)
	lg.Info("x", zap.String("event", "a.b"))
	lines := strings.Split(strings.TrimSpace(buf.String()), "\n")
	if len(lines) != 2*maxPerSecond+1 {
		t.Errorf("%d lines, want %d of each event and one more", len(lines), maxPerSecond)
	}
	if last := lines[len(lines)-1]; !strings.Contains(last, `"suppressed":30`) {
		t.Errorf("the next line does not say what is missing: %s", last)
	}
	buf.Reset()
	named.Info("y", zap.Int("suppressed", 5))
	if line := buf.String(); strings.Count(line, "suppressed") != 1 || !strings.Contains(line, `"suppressed":35`) {
		t.Errorf("a room's own count and the logger's are not one sum: %s", line)
	}
}

func TestUnfilteredLoggerIgnoresTheLevelAndTheRateLimit(t *testing.T) {
	var buf bytes.Buffer
	lg, _, err := newLogger(&buf, "error", "json")
	if err != nil {
		t.Fatal(err)
	}
	lg = lg.With(zap.String("node", "n1"))
	for range 500 {
		lg.Info("hidden")
		unfiltered(lg).Info("kept")
	}
	if n := strings.Count(buf.String(), `"kept","node":"n1"`); n != 500 || strings.Contains(buf.String(), "hidden") {
		t.Errorf("%d of 500 lines: %.200s", n, &buf)
	}
}

func TestLogEscapesControlCharacters(t *testing.T) {
	for _, format := range []string{"json", "console"} {
		var buf bytes.Buffer
		lg, _, err := newLogger(&buf, "info", format)
		if err != nil {
			t.Fatal(err)
		}
		lg.Info("connected", zap.String("client", "\x1b\u009b\u202e"))
		if !strings.Contains(buf.String(), `"\u001b\u009b\u202e"`) {
			t.Errorf("%s: logged %q", format, buf.String())
		}
	}
}
