package manifest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/lib/bytesize"
)

// planSettings lets the cluster validate and normalize the values, and puts the new ones into p.settings.
func (p *planner) planSettings(ctx context.Context) error {
	values := map[string]string{}
	for _, key := range sortedKeys(p.m.settings) {
		want := p.m.settings[key]
		if have, known := p.settings[key]; !known && view.RemovedSetting(key) != "" {
			p.failf(want.at, "%s", view.RemovedSetting(key))
		} else if !known {
			p.failf(want.at, "unknown setting %q: flotilla settings ls lists them", key)
		} else if have.Value != want.value {
			values[key] = want.value
		}
	}
	if p.confirmSettings(); len(values) == 0 {
		return nil
	}
	changed, err := p.api.ChangeSettings(ctx, values, true)
	if refused, ok := errors.AsType[*view.Problem](err); ok && (refused.Code == view.CodeInvalid || refused.Code == view.CodeConflict) {
		at := ""
		for _, key := range sortedKeys(values) {
			if strings.Contains(refused.Detail, key) {
				at = cmp.Or(at, p.m.settings[key].at)
			}
		}
		p.failf(cmp.Or(at, p.m.settingsAt), "%s", refused.Detail)
		return nil
	} else if ok && refused.Code == view.CodeForbidden { // only a dry run gets here with another role than admin
		p.warnings = append(p.warnings, "the settings are compared as text, because only the role admin can validate them")
		for _, key := range sortedKeys(values) {
			s := p.settings[key]
			s.Value = values[key]
			changed.Items = append(changed.Items, s)
		}
	} else if err != nil {
		return fmt.Errorf("validate the settings: %w", err)
	}
	if len(changed.Items) == 0 {
		return nil
	}
	c := newChange(update, "settings", "", nil)
	for _, s := range changed.Items {
		c.Details = append(c.Details, s.Key+": "+p.settings[s.Key].Value+" -> "+s.Value)
		p.settings[s.Key] = s
	}
	p.add(c, newRequest(http.MethodPatch, client.PathSettings, nil, values), func(ctx context.Context) (view.Rollout, error) {
		_, err := p.api.ChangeSettings(ctx, values, false)
		return view.Rollout{}, err
	})
	return nil
}

// confirmSettings ends the run by sending the manifest's settings again. An earlier run may have stored a value that a shard
// still lacks, and only a change waits for the shards (I57).
func (p *planner) confirmSettings() {
	values := map[string]string{}
	for key, want := range p.m.settings {
		// Repeating the sites would discard the configured ones that are still pending.
		if p.settings[key].Changes != "never" && want.value != "" && key != "sites" {
			values[key] = want.value
		}
	}
	if len(values) == 0 {
		return
	}
	api := p.api
	p.checks = append(p.checks, func(ctx context.Context) error {
		_, err := api.ChangeSettings(ctx, values, false)
		return err
	})
}

// number returns a numeric setting, or 0 if the caller cannot read settings.
func (p *planner) number(key string) int64 {
	n, _ := bytesize.Parse(p.settings[key].Value)
	return n
}
