package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
)

func (a *app) clusterCommand() *cli.Command {
	flags := append(commonFlags(), &cli.StringFlag{Name: "wait", Usage: "`TIME`: wait up to this long for " +
		"the cluster to become healthy"}, &cli.BoolFlag{Name: "probe", Usage: "also connect, subscribe, publish " +
		"and receive through every ready node and every shard"})
	flags = append(flags, probeFlags()...)
	return &cli.Command{
		Name: "cluster", Usage: "check, back up, restore and recover the cluster; manage join tokens and the CA", Category: categoryOperate,
		Subcommands: []*cli.Command{{
			Name: "health", Usage: "exit 0 if the cluster is healthy, 8 if it is degraded, 5 if it has no quorum", Flags: flags,
			Description: "A degraded cluster has a quorum but also a problem, such as a node that does not respond.\n" +
				"With --probe, the exit code is 1 if a probe fails, and 3 if its login or topic is refused.\n\n" +
				"  flotilla cluster health --wait 60s\n  flotilla cluster health --probe --username monitor --password-file monitor.txt",
			Action: a.call(0, 0, a.health),
		}, a.capacityCommand(), a.backupCommand(), a.restoreCommand(), a.verifyCommand(), a.recoverCommand(), a.finalizeCommand(), a.tokenCommand(), a.caCommand()},
	}
}

// pollInterval is how often health --wait asks.
const pollInterval = 250 * time.Millisecond

func (a *app) health(ctx context.Context, ad *admin) error {
	var patience time.Duration
	if w := ad.c.String("wait"); w != "" {
		var err error
		if patience, err = config.ParseDuration(w); err != nil {
			return usagef("--wait: %w", err)
		}
	}
	prober, err := newProber(ad.c)
	if err != nil {
		return err
	}
	end := time.Now().Add(patience)
	for {
		st, err := ad.api.Status(ctx)
		last := !time.Now().Before(end)
		var probed *probeReport
		if err == nil && prober != nil && (st.Healthy || last) {
			probed, err = runProbe(ctx, ad, prober, st)
		}
		code := probed.exitCode(healthCode(st))
		if err == nil && code == exitOK {
			return a.printHealth(ad, st, probed)
		}
		if err != nil && !errors.Is(err, client.ErrUnreachable) && exitCode(err) != exitServer {
			return err
		}
		if !last && code != exitAuth {
			if !pause(ctx, min(time.Until(end), pollInterval)) {
				return ctx.Err()
			}
			continue
		}
		if err != nil {
			return err
		}
		if err := a.printHealth(ad, st, probed); err != nil {
			return err
		}
		return silent(code)
	}
}

// pause waits. False: the command was interrupted.
func pause(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

func (a *app) printHealth(ad *admin, st client.Status, probed *probeReport) error {
	if ad.format == "json" || ad.format == "yaml" {
		answer := map[string]any{"healthy": st.Healthy, "reasons": st.Reasons}
		if len(st.Hints) > 0 {
			answer["hints"] = st.Hints
		}
		if probed != nil {
			answer["probe"] = probed
		}
		raw, err := json.Marshal(answer)
		if err != nil {
			return err
		}
		return ad.printRaw(raw)
	}
	if ad.c.Bool("quiet") {
		return nil
	}
	fmt.Fprintln(a.out, healthWord(st))
	for _, r := range st.Reasons {
		fmt.Fprintf(escaped(a.out), "  %s\n", r)
	}
	for _, h := range st.Hints {
		fmt.Fprintf(escaped(a.out), "  hint: %s\n", h)
	}
	if probed != nil {
		probed.print(a.out)
	}
	return nil
}

// healthCode tells a degraded cluster from one that cannot acknowledge.
func healthCode(st client.Status) int {
	if st.Healthy {
		return exitOK
	}
	for _, g := range st.Groups {
		if g.Leader == nil {
			return exitServer
		}
	}
	if len(st.Groups) == 0 {
		return exitServer
	}
	return exitGuard
}
