package main

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/urfave/cli/v2"
)

func (a *app) finalizeCommand() *cli.Command {
	return &cli.Command{
		Name: "finalize", Usage: "finish an upgrade by raising the held feature level",
		Description: "Every node must be running the new version. No node restarts, and clients stay connected.\n" +
			"Afterwards you cannot return to the old version.\n\n  flotilla cluster finalize --dry-run\n  flotilla cluster finalize --yes",
		Flags:  append(commonFlags(), yesFlag(), &cli.BoolFlag{Name: "dry-run", Usage: "check the nodes and list the defaults that change, without changing anything"}),
		Action: a.call(0, 0, finalize),
	}
}

func finalize(ctx context.Context, ad *admin) error {
	levels, err := ad.api.FinalizeUpgrade(ctx, true)
	if err != nil {
		return err
	}
	change := fmt.Sprintf("the feature level from %d to %d", levels.From, levels.To)
	line := "would raise " + change
	if levels.From == levels.To {
		line = fmt.Sprintf("the cluster already has feature level %d", levels.To)
		// After a rollback to this version, the cluster still has a hold, which this call ends.
		if _, err := ad.api.FinalizeUpgrade(ctx, ad.c.Bool("dry-run")); err != nil {
			return err
		}
	} else if !ad.c.Bool("dry-run") {
		if err := ad.insist("Raise " + change + "? This changes defaults, which --dry-run lists. You cannot return to the old version afterwards."); err != nil {
			return err
		}
		if levels, err = ad.api.FinalizeUpgrade(ctx, false); err != nil {
			return err
		}
		line = "raised " + change
	}
	raw, err := json.Marshal(levels)
	var defaults []string
	for _, d := range levels.Defaults {
		defaults = append(defaults, fmt.Sprintf("%s: %s -> %s", d.Name, d.From, d.To))
	}
	return ad.changed(raw, err, line, defaults...)
}
