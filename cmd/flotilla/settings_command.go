package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
)

func (a *app) settingsCommand() *cli.Command {
	ls := listCommand(a, "the cluster-wide settings", client.PathSettings, listFlags(selectFlag()), nil,
		func(s client.Setting) string { return "setting/" + s.Key },
		[]column[client.Setting]{
			{"KEY", false, func(s client.Setting) string { return s.Key }},
			{"VALUE", false, func(s client.Setting) string { return s.Value }},
			{"CHANGES", false, func(s client.Setting) string { return s.Changes }},
			{"KIND", true, func(s client.Setting) string {
				if len(s.Words) > 0 {
					return strings.Join(s.Words, "|")
				}
				return s.Kind
			}},
			{"HELP", true, func(s client.Setting) string { return s.Help }},
		})
	ls.Description = "CHANGES shows when a change takes effect: immediately (live), for clients that connect\n" +
		"afterwards (new_connections), or never, because the value is fixed at bootstrap. With -o\n" +
		"wide, the list describes each setting.\n\n" +
		"  flotilla settings ls -o wide"
	return &cli.Command{
		Name: "settings", Usage: "show and change cluster-wide settings", Category: categoryConfigure,
		Subcommands: []*cli.Command{ls, {
			Name: "get", Usage: "print the value of a setting", ArgsUsage: "KEY", Flags: showFlags(),
			Description: "  flotilla settings get inbox.overflow",
			Action:      a.call(1, 1, a.getSetting),
		}, {
			Name: "set", Usage: "change a setting on every node, without a restart", ArgsUsage: "KEY VALUE",
			Flags: append(commonFlags(), yesFlag(), &cli.BoolFlag{Name: "dry-run", Usage: "validate the value and show its effects without changing it"}),
			Description: "Sizes accept the units KiB, MiB and GiB, and durations accept ms, s, m, h and d. The\n" +
				"settings section of the configuration file applies only at bootstrap; use this command\n" +
				"afterwards.\n\n" +
				"  flotilla settings set mqtt.max_packet_size 256KiB\n" +
				"  flotilla settings set inbox.overflow drop_oldest --dry-run",
			Action: a.call(2, 2, a.setSetting),
		}},
	}
}

// getSetting prints the value alone: a script wants nothing else.
func (a *app) getSetting(ctx context.Context, ad *admin) error {
	key := strings.TrimPrefix(ad.c.Args().First(), "settings.")
	list, err := ad.api.All(ctx, client.PathSettings, ad.query(), 0)
	if err != nil {
		return err
	}
	for _, raw := range list.Items {
		var s client.Setting
		if err := json.Unmarshal(raw, &s); err != nil {
			return fmt.Errorf("decode the response: %w", err)
		}
		switch {
		case s.Key != key:
		case ad.format == "json", ad.format == "yaml", ad.format == "name":
			return printOne(ad, raw, "setting/"+key)
		default:
			_, err := fmt.Fprintln(payloadWriter(a.out), s.Value)
			return err
		}
	}
	if removed := view.RemovedSetting(key); removed != "" {
		return failf(exitNotFound, "%s", removed)
	}
	return failf(exitNotFound, "unknown setting %s: flotilla settings ls lists all settings", key)
}

func (a *app) setSetting(ctx context.Context, ad *admin) error {
	key, value := strings.TrimPrefix(ad.c.Args().Get(0), "settings."), ad.c.Args().Get(1)
	q := url.Values{}
	if ad.c.Bool("dry-run") {
		q.Set("dry_run", "true")
	}
	raw, err := ad.api.Raw(ctx, http.MethodPatch, client.PathSettings, q, map[string]string{key: value})
	if err != nil || ad.format == "json" || ad.format == "yaml" {
		return ad.changed(raw, err, "")
	}
	var changed client.ChangedSettings
	if err := json.Unmarshal(raw, &changed); err != nil {
		return fmt.Errorf("decode the response: %w", err)
	}
	word := "changed to "
	if changed.DryRun {
		word = "would change to "
	}
	for _, s := range changed.Items {
		line := "setting/" + s.Key + " " + word + s.Value
		if s.Changes == "new_connections" {
			line += " for new connections"
		}
		if err := ad.said(line); err != nil {
			return err
		}
	}
	if len(changed.Items) == 0 {
		return ad.said("setting/" + key + " unchanged")
	}
	return nil
}
