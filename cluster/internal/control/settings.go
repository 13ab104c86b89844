package control

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// ClusterSettings are the settings that this node knows.
func (c *Control) ClusterSettings() []view.Setting {
	v := c.groups.View()
	var out []view.Setting
	for _, d := range setting.Defs() {
		out = append(out, d.View(setting.Stored(&c.Cfg, v, &d)))
	}
	return out
}

// settingsRequest asks the control leader to change settings.
type settingsRequest struct {
	Values map[string]string `json:"values"`
	DryRun bool              `json:"dry_run,omitempty"`
}

type settingsReply struct {
	Changed []view.Setting `json:"changed"`
	ruling
}

// ChangeSettings sets cluster settings, all or none, and returns those that change. It succeeds only when the shards
// apply the new values, also if an earlier request has stored them.
// Errors: *view.Refusal, ErrNoLeader.
func (c *Control) ChangeSettings(ctx context.Context, values map[string]string, dryRun bool) ([]view.Setting, error) {
	reply, err := decide(ctx, c, wire.AskSettings, settingsRequest{Values: values, DryRun: dryRun}, c.changeSettings)
	if err != nil || dryRun || !concernsShards(values) {
		return reply.Changed, err
	}
	if err := c.groups.ConfigureShards(ctx); err != nil {
		return nil, fmt.Errorf("the settings are stored, but may not be in effect yet (flotilla settings set checks that again): %w", err)
	}
	return reply.Changed, nil
}

// concernsShards reports whether a valid request names a setting that the shards apply.
func concernsShards(values map[string]string) bool {
	for name, value := range values {
		if d, _, err := setting.Judge(name, value); err == nil && setting.InShards(d.Key) {
			return true
		}
	}
	return false
}

// changeSettings judges and commits on the control leader.
func (c *Control) changeSettings(ctx context.Context, req settingsRequest) (settingsReply, error) {
	l, err := c.judging(ctx)
	if err != nil {
		return settingsReply{}, err
	}
	v := c.groups.View()
	values, err := c.changedValues(v, req.Values)
	if err != nil {
		return settingsReply{}, err
	}
	if err = setting.CheckLeases(&c.Cfg, v, values); err != nil {
		return settingsReply{}, err
	}
	done, err := c.checkLayout(ctx, l, v, values)
	if err != nil {
		return settingsReply{}, err
	}
	defer done()
	changed := []view.Setting{}
	var cmd []byte
	for _, key := range slices.Sorted(maps.Keys(values)) {
		d, set := setting.ByKey(key), command.Setting{Key: key, Value: values[key]}
		cmd = command.AppendSet(d.KeepFormed(cmd, v), &command.Set{Setting: set})
		if !setting.Internal(key) {
			changed = append(changed, d.View(set.Value))
		}
	}
	if req.DryRun || len(changed) == 0 {
		return settingsReply{Changed: changed}, nil
	}
	// One entry holds all changes, so that they take effect together.
	if _, err := l.commit(ctx, cmd); err != nil {
		return settingsReply{}, err
	}
	for i := range changed {
		c.Log.Info("setting changed", zap.String("event", "settings.changed"), zap.String("key", changed[i].Key), zap.String("value", changed[i].Value))
	}
	return settingsReply{Changed: changed}, nil
}

// changedValues parses a request, and returns the stored values that it changes or implies, by key.
func (c *Control) changedValues(v *state.ControlView, request map[string]string) (map[string]string, error) {
	values := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(request)) {
		d, stored, err := setting.Judge(name, request[name])
		if err != nil {
			return nil, err
		}
		values[d.Key] = stored
	}
	sites := values[setting.KeySites]
	if implied := strconv.Itoa(setting.SiteReplicas); strings.Contains(sites, ",") {
		if n := values[setting.KeyReplicas]; n != "" && n != implied {
			return nil, view.Refuse(view.CodeInvalid, "replicas cannot be %s, because sites sets it to %s", n, implied)
		}
		values[setting.KeyReplicas] = implied
	}
	maps.DeleteFunc(values, func(key, stored string) bool {
		d := setting.ByKey(key)
		return setting.Stored(&c.Cfg, v, &d) == stored && !setting.Provisional(v, key)
	})
	if sites != "" && v.Settings[setting.KeyPendingSites] != "" { // the request replaces the configured sites
		values[setting.KeySites], values[setting.KeyPendingSites] = sites, ""
	}
	return values, nil
}

// SettingsDiffer returns the cluster settings whose value differs from this node's configuration. It names
// them as under "settings" in the configuration file. The configured values have no effect.
func (c *Control) SettingsDiffer() []string {
	v := c.groups.View()
	own := setting.Configured(&c.Cfg)
	var out []string
	for _, d := range setting.Defs() {
		for _, s := range own {
			if _, ok := v.Settings[s.Key]; ok && s.Key == d.Key && setting.Stored(&c.Cfg, v, &d) != s.Value {
				out = append(out, d.Name)
			}
		}
	}
	if v.Formed() && c.Cfg.Settings.Shards != int(v.BootstrapShards()) && c.Cfg.Settings.Shards != int(v.Shards) {
		out = append(out, "shards")
	}
	if sites := setting.ConfiguredSites(&c.Cfg); v.Formed() && sites != "" &&
		sites != v.Settings[setting.KeySites] && sites != v.Settings[setting.KeyPendingSites] {
		out = append(out, "sites")
	}
	if v.Formed() && c.Cfg.Settings.Replicas != int(v.Replicas) {
		out = append(out, "replicas")
	}
	return out
}
