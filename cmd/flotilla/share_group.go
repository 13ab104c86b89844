package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/lib/timerange"
)

const (
	offsetUsage    = "earliest, latest, a time (2h, 2026-03-01 03:00, RFC 3339) or PARTITION:POSITION[,...]"
	truncatedStart = "retention may have removed messages after the requested time"
)

// groupFlags are the flags of share create that make a consumer group.
func groupFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "stream", Usage: "`NAME`: make a consumer group, which is fed from this stream; --filter is then optional"},
		&cli.StringFlag{Name: "from", Usage: "`OFFSET`: where a new group starts, by default latest: " + offsetUsage},
	}
}

func (a *app) rewindCommand() *cli.Command {
	return &cli.Command{
		Name: "rewind", Usage: "move a consumer group to another place in its stream", ArgsUsage: "NAME",
		Flags: append(commonFlags(), shareFilterFlag(), &cli.StringFlag{Name: "to", Usage: "`OFFSET`: " + offsetUsage}, yesFlag()),
		Description: "The messages that wait in its queue are dropped. Jobs in flight and dead letters stay.\n" +
			"The group can also move forward, and then skips messages.\n\n" +
			"  flotilla share rewind billing --to 2h",
		Action: a.call(1, 1, rewindGroup),
	}
}

// streamOffset returns the value of a flag, with a local time or a duration turned into RFC 3339. The node checks it.
func (r *optionReader) streamOffset(name string) string {
	text := r.text(name)
	if partition, _, ok := strings.Cut(text, ":"); ok && strings.Trim(partition, "0123456789") == "" {
		if len(partition) > 1 && partition[0] == '0' {
			r.failf("--%s: a time of day needs a date, because it looks like PARTITION:POSITION", name)
		}
		return text
	}
	if at, _, err := timerange.ParseLocal(text, "", time.Now()); err == nil && text != "" {
		return at.Format(time.RFC3339Nano)
	}
	return text
}

func rewindGroup(ctx context.Context, ad *admin) error {
	r := optionReader{c: ad.c}
	r.require("to")
	ref, to := r.queue(), r.streamOffset("to")
	if r.err != nil {
		return r.err
	}
	ad.askFirst(ad.confirm, "Drop the waiting messages of consumer group %s, and continue at %s?", ref.Name, to)
	out, err := ad.api.RewindGroup(ctx, ref.Name, ref.Filter, to)
	return ad.changedSession(out, err, "share/"+ref.Name+" rewound"+lagSentence(&out))
}

// lagSentence ends the line that confirms the creation or the rewind of a consumer group.
func lagSentence(s *view.Share) string {
	g := s.Group
	if g == nil {
		return ""
	}
	text := fmt.Sprintf(": $share/%s/%s has a lag of %d", s.Name, s.Filter, g.Lag)
	if g.Missed > 0 {
		text += fmt.Sprintf("; retention has removed %d unread messages", g.Missed)
	}
	if g.Truncated {
		text += "; " + truncatedStart
	}
	if g.Waiting != "" {
		text += "; " + g.Waiting
	}
	return text
}

// printConsumerGroup prints the part of share show that only a consumer group has.
func printConsumerGroup(ad *admin, g *view.ConsumerGroup) error {
	if g == nil {
		return nil
	}
	positions := make([]string, len(g.Positions))
	for i, p := range g.Positions {
		positions[i] = fmt.Sprintf("%d:%d", i, p)
	}
	lag := fmt.Sprint(g.Lag)
	if g.Waiting != "" {
		lag = "at least " + lag
	}
	rows := [][]string{{"STREAM", g.Stream}, {"LAG", lag}, {"MISSED", fmt.Sprint(g.Missed)}, {"NEXT-UNREAD", cmp.Or(strings.Join(positions, ","), "unknown")}}
	if g.Truncated {
		rows = append(rows, []string{"TRUNCATED", truncatedStart})
	}
	if g.Waiting != "" {
		rows = append(rows, []string{"WAITING", g.Waiting})
	}
	return writeRows(ad.app.out, append(rows, nil))
}
