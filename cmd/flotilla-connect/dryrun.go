package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"os/signal"
	"slices"
	"syscall"

	"github.com/flotilla-mqtt/flotilla/internal/connect/flow"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/router"
)

var errOtherTopic = errors.New("from does not match")

// dryRun is the command test. It reads no secrets and opens no connection.
func (a *app) dryRun(_ context.Context, files []string) error {
	signal.Reset(syscall.SIGINT, syscall.SIGTERM) // a read of standard input knows no context
	a.loader.SkipSecrets = true
	all, err := a.load(files)
	if err != nil {
		return err
	}
	for _, c := range all {
		a.warn(c)
	}
	lines := bufio.NewScanner(a.in)
	lines.Buffer(nil, math.MaxInt32)
	samples, failed := 0, 0
	for n := 1; lines.Scan(); n++ {
		line := bytes.TrimSpace(bytes.TrimPrefix(lines.Bytes(), []byte("\ufeff")))
		if len(line) == 0 {
			continue
		}
		m, err := parseSample(line, n)
		if err != nil {
			return fmt.Errorf("sample %d: %w", n, err)
		}
		samples++
		for _, c := range all {
			switch err := a.try(c, m); {
			case errors.Is(err, errOtherTopic), errors.Is(err, flow.ErrFiltered), errors.Is(err, flow.ErrLooped):
				fmt.Fprintf(a.errOut, "%s: sample %d is skipped: %v\n", c.Name, n, err)
			case err != nil:
				failed++
				fmt.Fprintf(a.errOut, "%s: sample %d is a dead letter: %s\n", c.Name, n, message.Line(err.Error()))
			}
		}
	}
	switch {
	case lines.Err() != nil:
		return lines.Err()
	case samples == 0:
		return errors.New("no samples on standard input: record some with flotilla sub -o json")
	case failed > 0:
		return fmt.Errorf("dead letters: %d", failed)
	}
	return nil
}

func (a *app) try(c loaded, m *message.Message) error {
	filters := c.From.Filters
	if c.From.Kafka != nil {
		filters = c.From.Kafka.Topics
	} else if c.From.AMQP != nil {
		filters = []string{c.From.AMQP.Queue}
	}
	if !slices.ContainsFunc(filters, func(f string) bool { return router.Matches(f, []byte(m.Topic)) }) {
		return errOtherTopic
	}
	seen := *m
	seen.Retain = m.Retain && c.Retained
	data, err := flow.Render(c.Connector, c.sink, &seen)
	if err != nil {
		return err
	}
	return a.printJSON(data)
}
