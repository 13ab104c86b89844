package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/connect/dead"
	"github.com/flotilla-mqtt/flotilla/internal/connect/flow"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/service"
)

// named finds the connector of the arguments NAME [FILE...].
func (a *app) named(args []string) (loaded, error) {
	all, err := a.load(args[1:])
	if err != nil {
		return loaded{}, err
	}
	var names []string
	for _, c := range all {
		if c.Name == args[0] {
			return c, nil
		}
		names = append(names, c.Name)
	}
	err = fmt.Errorf("no connector is named %q: the files define %s", args[0], strings.Join(names, ", "))
	return loaded{}, codedError{err, exitNotFound}
}

func (a *app) deadList(ctx context.Context, args []string) error {
	c, err := a.named(args)
	if err != nil {
		return err
	}
	table := tabwriter.NewWriter(a.out, 0, 0, 2, ' ', 0)
	show := func(l flow.Letter) error { return a.printJSON(sampleOf(l)) }
	if a.output == "text" {
		fmt.Fprintln(table, "TIME\tID\tTOPIC\tBYTES\tREASON")
		show = func(l flow.Letter) error {
			_, err := fmt.Fprintf(table, "%s\t%s\t%s\t%d\t%s\n", l.Time.Format(time.RFC3339),
				message.Line(l.ID), message.Line(l.Topic), len(l.Payload), message.Line(l.Reason))
			return err
		}
	}
	all, err := dead.NewBox(c.Connector).List(ctx, show)
	if err == nil {
		err = table.Flush()
	}
	if err == nil && !all {
		fmt.Fprintf(a.errOut, "there may be more dead letters: flotilla session show %s.dead counts them\n",
			c.Group())
	}
	return err
}

func (a *app) deadReplay(ctx context.Context, args []string) error {
	c, err := a.named(args)
	if err != nil {
		return err
	}
	defer c.sink.Close()
	counts, err := service.Replay(ctx, c.Connector, c.sink)
	fmt.Fprintf(a.out, "%s: %d stored, %d skipped, %d dead again\n",
		c.Name, counts.Stored.Load(), counts.Filtered.Load()+counts.Looped.Load(), counts.Dead.Load())
	if err == nil && counts.Dead.Load() > 0 {
		return errors.New("some dead letters failed again: dead ls shows the reasons")
	}
	return err
}

func (a *app) deadRemove(ctx context.Context, args []string) error {
	c, err := a.named(args)
	if err != nil {
		return err
	}
	if !a.yes {
		return codedError{fmt.Errorf("this permanently deletes all dead letters of %s: add --yes to confirm", c.Name), exitGuard}
	}
	n, err := dead.NewBox(c.Connector).Take(ctx, func(*message.Message) error { return nil })
	fmt.Fprintf(a.out, "%s: %d removed\n", c.Name, n)
	return err
}
