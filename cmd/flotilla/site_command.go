package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
)

const siteStatusHelp = `The command works without a quorum, and shows the sites as the responding node sees them.
The exit code is 0 for the state protected, 8 for degraded, catching_up and alone, 5 for
no_quorum, 1 for conflict, and 4 if the cluster does not use sites.

  flotilla site status
  flotilla site status --wait 10m`

const sitePromoteHelp = `Run this command after the other site or the link to it has failed. It loses nothing that
was acknowledged, or else it refuses with exit code 8. It is safe to repeat. The other site
rejoins by itself.

Never promote both sites: they would become two clusters that cannot be merged. Without a
witness, a site that was down or cut off cannot know that the other one was promoted.

Without a quorum, an API key cannot make changes. Run the command as root on a server, or use
the bootstrap key or an operator certificate. It waits up to a minute longer than --timeout
for the elections.

  flotilla site promote b --dry-run
  flotilla site promote b --token-file bootstrap.key`

// sitePollInterval is longer than pollInterval, because each request opens a connection to every node.
const sitePollInterval = time.Second

func (a *app) siteCommand() *cli.Command {
	return &cli.Command{
		Name: "site", Usage: "check a cluster that spans two sites, and promote one of them", Category: categoryOperate,
		Subcommands: []*cli.Command{{
			Name: "status", Usage: "show whether the cluster can lose a site", Description: siteStatusHelp,
			Flags:  append(commonFlags(), &cli.StringFlag{Name: "wait", Usage: "`TIME`: wait up to this long for the state protected"}),
			Action: a.call(0, 0, siteStatus),
		}, {
			Name: "promote", Usage: "let one site continue without the other", ArgsUsage: "SITE", Description: sitePromoteHelp,
			Flags:  append(commonFlags(), yesFlag(), &cli.BoolFlag{Name: "dry-run", Usage: "only check that nothing would be lost"}),
			Action: a.call(1, 1, promoteSite),
		}},
	}
}

func siteStatus(ctx context.Context, ad *admin) error {
	if ad.format == "name" {
		return usagef("site status has no output format name: use table, wide, json or yaml")
	}
	patience, err := config.ParseDuration(cmp.Or(ad.c.String("wait"), "0s"))
	if err != nil {
		return usagef("--wait: %w", err)
	}
	for end := time.Now().Add(patience); ; {
		st, err := ad.api.SiteStatus(ctx)
		permanent := err != nil && !errors.Is(err, client.ErrUnreachable) && exitCode(err) != exitServer
		if permanent || st.State == view.SitesProtected || !time.Now().Before(end) {
			if err == nil {
				err = ad.printSites(&st)
			}
			return cmp.Or(err, siteExit(st.State))
		}
		if !pause(ctx, min(time.Until(end), sitePollInterval)) {
			return ctx.Err()
		}
	}
}

// siteExit returns the exit code of a state as an error that prints nothing.
func siteExit(state string) error {
	switch state {
	case view.SitesProtected:
		return nil
	case view.SitesOff:
		return silent(exitNotFound)
	case view.SitesNoQuorum:
		return silent(exitServer)
	case view.SitesConflict:
		return silent(exitFailed)
	default:
		return silent(exitGuard)
	}
}

func (ad *admin) printSites(st *view.SiteStatus) error {
	failover := "failover: manual, because there is no witness"
	if st.Automatic {
		failover = "failover: automatic, with the witness " + st.Witness
	} else if st.Witness != "" {
		failover = "failover: not automatic, because the witness " + st.Witness + " is unavailable or failover.auto is false"
	}
	raw, err := json.Marshal(st)
	if err := ad.changed(raw, err, st.State+": "+st.Detail); err != nil || ad.structured() || ad.c.Bool("quiet") || len(st.Sites) == 0 {
		return err
	}
	if _, err := fmt.Fprintf(ad.app.out, "%s\n\n", printable(failover)); err != nil {
		return err
	}
	rows := [][]string{{"SITE", "NODES", "UNREACHABLE", "GROUPS", "PROMOTABLE"}}
	for _, s := range st.Sites {
		promotable := "yes"
		if !s.Promotable {
			promotable = "no: " + s.Reason
		}
		rows = append(rows, []string{
			s.Name, dash(strings.Join(s.Nodes, ",")), dash(strings.Join(s.Unreachable, ",")),
			fmt.Sprintf("%d/%d", s.Groups, st.Groups), promotable,
		})
	}
	return writeRows(ad.app.out, rows)
}

func promoteSite(ctx context.Context, ad *admin) error {
	name, dryRun := ad.c.Args().First(), ad.c.Bool("dry-run")
	if name == "" {
		return usagef("the site name is empty: flotilla site status lists the sites")
	}
	if !dryRun && !ad.c.Bool("yes") {
		if _, err := ad.api.PromoteSite(ctx, name, true); err != nil {
			return err
		}
		warn(ad.app.errOut, "if the other site was or will be promoted too, the two become separate clusters, "+
			"and you must discard the new data of one")
		if err := ad.insist("Are you sure that the other site was not and will not be promoted? Promote site " + name + "?"); err != nil {
			return err
		}
	}
	st, err := ad.api.PromoteSite(ctx, name, dryRun)
	if err != nil {
		return err
	}
	line := "site " + name + " is promoted, and nothing was lost; the other site rejoins by itself when it returns"
	if dryRun {
		line = "a promotion of site " + name + " would lose nothing"
		if st.State != view.SitesNoQuorum {
			line += "; none is needed now, because every group has a quorum"
		} else if st.Witness == "" {
			line += ", unless the other site was promoted after the two lost contact"
		}
	}
	raw, err := json.Marshal(st)
	return ad.changed(raw, err, line)
}
