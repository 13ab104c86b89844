package health

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

const (
	// restartTime is how long the certificates of a node and its peers must remain valid for a restart.
	restartTime = 5 * time.Minute
	// rejoinTimeout bounds the check of one peer. It outlasts one dead name server, and fits into an API request.
	rejoinTimeout = 7 * time.Second
)

// RestartObstacles returns the reasons why a running node could not rejoin after a restart. A node that cannot be
// reached has none, because stopping it costs nothing.
func (mo *Monitor) RestartObstacles(ctx context.Context, id string) (reasons []string) {
	if command.Ephemeral(id) || id != mo.NodeID && !mo.linked(id) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, rejoinTimeout+time.Second)
	defer cancel()
	resp, err := mo.peers.Ask(ctx, id, wire.AskRestart, nil)
	if err == nil {
		err = json.Unmarshal(resp, &reasons)
	}
	if err != nil && mo.linked(id) {
		reasons = append(reasons, err.Error())
	}
	for i, why := range reasons {
		reasons[i] = fmt.Sprintf("node %s might not rejoin after a restart: %s", id, why)
	}
	return reasons
}

func (mo *Monitor) linked(id string) bool {
	rec := mo.groups.View().Nodes[id]
	return rec != nil && rec.Up && mo.peers.Links.Up(id)
}

// ownObstacles tries what a new process would have to do: load the configuration and the certificate files, resolve the
// names of the nodes that this process is connected to, and complete a handshake with each.
func (mo *Monitor) ownObstacles(ctx context.Context) []string {
	port := mo.member.Port
	if err := port.ReloadTLS(); err != nil {
		return []string{"its certificate files cannot be loaded: " + err.Error()}
	}
	if end := port.CertificateExpiry(); !end.IsZero() && time.Until(end) < restartTime {
		return []string{fmt.Sprintf("its certificate is valid only until %s: renew it first", end.UTC().Format(time.RFC3339))}
	}
	if err := mo.ports.ReloadTLS(); err != nil {
		return []string{"the certificate files of a listener cannot be loaded: " + err.Error()}
	}
	if admin := mo.adminTLS.Load(); admin != nil {
		if err := admin.Reload(); err != nil {
			return []string{"the certificate files of the admin API cannot be loaded: " + err.Error()}
		}
	}
	if check := mo.Cfg.CheckRestart; check != nil {
		if err := check(); err != nil {
			return []string{"its configuration has an error, which its log and flotilla config check show"}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, rejoinTimeout)
	defer cancel()
	ids := slices.Sorted(maps.Keys(mo.groups.View().Nodes))
	reasons := make([]string, len(ids))
	var wg sync.WaitGroup
	for i, id := range ids {
		if id == mo.NodeID || command.Ephemeral(id) || !mo.linked(id) || !mo.Fitness().Fit(id) {
			continue
		}
		wg.Go(func() {
			if err := port.CheckPeer(ctx, id, restartTime); err != nil && mo.linked(id) {
				reasons[i] = fmt.Sprintf("it cannot open a new connection to node %s: %v", id, err)
			}
		})
	}
	wg.Wait()
	return slices.DeleteFunc(reasons, func(why string) bool { return why == "" })
}
