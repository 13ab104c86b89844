package control

import (
	"context"
	"strconv"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// completeBootstrap commits what the cluster's first log entry lacked.
func (r *reconciler) completeBootstrap(ctx context.Context) error {
	if len(r.c.missingFromBootstrap()) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	done, err := r.l.takeTurn(ctx)
	if err != nil {
		return err
	}
	defer done()
	if err = r.l.confirm(ctx); err != nil { // an outdated view could replace the bootstrap ID
		return err
	}
	if cmds := r.c.missingFromBootstrap(); len(cmds) > 0 {
		_, err = r.l.commit(ctx, cmds)
	}
	return err
}

// missingFromBootstrap returns the commands that give an upgraded cluster its bootstrap ID, and a single node the
// join token that was added to its configuration later. They also put the configured sites into effect.
func (c *Control) missingFromBootstrap() (cmds []byte) {
	v := c.groups.View()
	if !form.BootstrapIDOf(v.Settings).Complete() {
		cmds = command.AppendSet(cmds, &command.Set{Setting: c.member.BootstrapID().Fill().Setting()})
	}
	if sites := v.Settings[setting.KeyPendingSites]; sites != "" && placement.CheckPendingSites(v) == nil {
		for _, s := range []command.Setting{
			{Key: setting.KeySites, Value: sites},
			{Key: setting.KeyReplicas, Value: strconv.Itoa(setting.SiteReplicas)},
			{Key: setting.KeyPendingSites},
		} {
			cmds = command.AppendSet(cmds, &command.Set{Setting: s})
		}
	}
	if form.SecretStored(v.Settings) {
		return cmds
	}
	for id := range v.Nodes {
		// Removed nodes count too: the token of a cluster that once had more nodes may have been revoked.
		if id != c.NodeID && !command.Ephemeral(id) {
			return cmds
		}
	}
	return form.AppendSecret(&c.Cfg, cmds)
}
