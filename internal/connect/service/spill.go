package service

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/flow"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink/jsonl"
)

// spill keeps dead letters in the cluster, and in dead_dir those that the cluster will never take.
type spill struct {
	cluster flow.Keeper
	keys    *config.Connector
}

func (s spill) Keep(ctx context.Context, letters []flow.Letter) ([]flow.Letter, error) {
	rest, err := s.cluster.Keep(ctx, letters)
	if !sink.IsRejection(err) {
		return rest, err
	}
	if s.keys.DeadDir == "" {
		return rest, fmt.Errorf("set dead_dir to save it in a file: %w", err)
	}
	for ; len(rest) > 0; rest = rest[1:] { // one at a time, since the others may fit
		if _, err = s.cluster.Keep(ctx, rest[:1]); sink.IsRejection(err) {
			err = s.save(ctx, rest[0])
		}
		if err != nil {
			return rest, err
		}
	}
	return nil, nil
}

// save writes a letter to a file of its own.
func (s spill) save(ctx context.Context, l flow.Letter) error {
	keys := &config.File{Dir: s.keys.DeadDir, MaxBytes: math.MaxInt32, MaxAge: config.Duration(time.Hour)}
	file := jsonl.New(keys, s.keys.Name)
	defer file.Close()
	line, err := file.Render(rule.NewInput(l.Message, s.keys.Payload))
	if err != nil {
		return err
	}
	record := &sink.Record{Data: line}
	if err := file.Store(ctx, []*sink.Record{record}); err != nil {
		return err
	}
	return record.Rejected
}
