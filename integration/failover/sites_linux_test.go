package failover

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/integration/traffic"
	"github.com/flotilla-mqtt/flotilla/internal/lib/testkit"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/probe"
)

// TestSiteLoss loses each of two sites in turn under a fleet, and brings it back. No acknowledged message, session
// or revocation may be lost, no QoS 2 message may be doubled, and the lost site must acknowledge nothing alone.
// The test reports times, but does not check them.
func TestSiteLoss(t *testing.T) {
	if os.Getenv("FLOTILLA_SITE_LOSS") == "" {
		t.Skip("a long test that needs root: make site-loss")
	}
	t.Run("command", func(t *testing.T) { runSiteLoss(t, false) })
	t.Run("witness", func(t *testing.T) { runSiteLoss(t, true) })
}

type siteLoss struct {
	*twoSites
	fleet   *benchFleet
	traffic *traffic.Traffic
}

func runSiteLoss(t *testing.T, witness bool) {
	devices := harness.EnvInt(t, "FLOTILLA_FLEET_DEVICES", 6000)
	megabytes := harness.EnvInt(t, "FLOTILLA_SITE_MB", 50)
	needDiskSpace(t, megabytes)
	l := &siteLoss{twoSites: startTwoSites(t, witness)}
	l.addUsers(devices)
	start := time.Now()
	stored := l.queueMessages(l.Nodes[0], megabytes)
	l.report(start, "storing %d MB (%d MB on the disk of n4)", megabytes, l.Nodes[3].DiskBytes()/1e6)
	l.startClients(devices)

	for i, lost := range l.sites[:2] {
		survivor := l.sites[1-i]
		l.fleet.phase("loss of "+lost.name, allNodes, func() { l.lose(lost, survivor) })
		l.fleet.wave("return of "+lost.name, allNodes, func() { l.bringBack(lost) })
		l.checkRevoked(revokedName(lost), lost.nodes)
	}

	if r := l.traffic.Drain(sitePatience); r.Acked[1] == 0 || r.Acked[2] == 0 {
		t.Error("the history lacks QoS 1 or QoS 2 messages")
	}
	l.fleet.finish()
	l.checkQueued(l.Nodes[3], stored)
	l.WaitAgreement(t, sitePatience)
}

// startClients starts the fleet, and the QoS 1 and QoS 2 clients whose history the checker reads.
func (l *siteLoss) startClients(devices int) {
	flags := []string{"--interval", "10s", "--cacert", l.path("ca.pem"), "--username", "device{n}", "--password-file", l.path("password")}
	var endpoints []traffic.Endpoint
	for _, n := range l.stores {
		flags = append(flags, "-b", "mqtts://"+l.mqtts[n.ID])
		endpoints = append(endpoints, traffic.Endpoint{Node: n.ID, Addr: func() string { return l.mqtts[n.ID] }})
	}
	start := time.Now()
	l.fleet = connectBenchFleet(l.t, l.Cluster, devices, sitePatience, flags...)
	l.report(start, "connecting %d devices", devices)
	plan := traffic.MixedPlan(100 * time.Millisecond)
	plan.Login = l.login
	l.traffic = traffic.Start(l.t, endpoints, harness.Seed(l.t), plan)
}

func (l *siteLoss) report(since time.Time, format string, args ...any) {
	l.t.Helper()
	l.t.Logf("TIME %6.1f s  %s", time.Since(since).Seconds(), fmt.Sprintf(format, args...))
}

func revokedName(s *site) string { return "revoked-in-" + s.name }

// lose has a site acknowledge some last changes, cuts it off, kills it, and looks for the changes in the survivor.
func (l *siteLoss) lose(lost, survivor *site) {
	name := revokedName(lost)
	l.grant(name)
	connected := l.connectToAllShards(lost)
	l.awaitState(view.SitesProtected, l.stores)
	queued := l.queueMessages(lost.nodes[0], 0)
	l.revoke(name, lost.nodes[0])

	l.traffic.Fault("", "loss of site "+lost.name)
	lost.cut.Store(true)
	start, origin := time.Now(), "the cut"
	stop := l.expectNoAcknowledgement(lost, connected)
	defer stop()
	if l.witness { // The lost site keeps running until the other one serves.
		l.awaitService(l.t.Context(), survivor)
		l.report(start, "site %s lost: from the cut to service on every shard", lost.name)
	}
	harness.Pause(l.t.Context(), harness.LossTime-time.Since(start))
	noError(l.t, harness.KillAll(lost.nodes...))
	stop()
	if !l.witness {
		start, origin = time.Now(), "the command"
		l.promote(lost, survivor)
	}
	l.fleet.awaitMove(slices.Index(l.Nodes, lost.nodes[0]), slices.Index(l.Nodes, lost.nodes[1]))
	l.report(start, "site %s lost: from %s until all devices are back", lost.name, origin)

	l.awaitState(view.SitesAlone, survivor.nodes)
	l.checkRevoked(name, survivor.nodes)
	l.checkQueued(survivor.nodes[0], queued)
	l.awaitPublishers()
}

// promote probes while the command runs, because service may resume before it returns.
func (l *siteLoss) promote(lost, survivor *site) {
	start := time.Now()
	ctx, cancel := context.WithCancel(l.t.Context())
	var command sync.WaitGroup
	defer cancel()
	defer command.Wait()
	command.Go(func() {
		if _, err := l.run(ctx, survivor.nodes[0], "site", "promote", survivor.name, "--yes"); err != nil {
			l.t.Error(err)
			cancel()
		}
		l.report(start, "site %s lost: flotilla site promote", lost.name)
	})
	l.awaitService(ctx, survivor)
	l.report(start, "site %s lost: from the command to service on every shard", lost.name)
}

// bringBack restarts the nodes before it repairs the link, so that they first run without knowing of the promotion.
func (l *siteLoss) bringBack(lost *site) {
	for _, n := range lost.nodes {
		noError(l.t, n.Launch())
	}
	stop := l.expectNoAcknowledgement(lost, nil)
	defer stop()
	for _, n := range lost.nodes {
		harness.WaitSlowly(l.t, sitePatience, n.ID+" to start", func(ctx context.Context) error {
			return n.Do(ctx, http.MethodGet, "/api/v1/sites", nil, nil)
		})
	}
	harness.Pause(l.t.Context(), harness.LossTime)
	stop()
	lost.cut.Store(false)
	start := time.Now()
	l.awaitState(view.SitesProtected, l.stores)
	l.report(start, "site %s back: from the repair of the link to protected", lost.name)
	l.awaitService(l.t.Context(), lost)
	l.traffic.Fault("", "healed")
}

// awaitService waits until a new client has connected, subscribed and received its own message in every shard.
// These clients compete with the fleet for admission.
func (l *siteLoss) awaitService(ctx context.Context, s *site) {
	errs := make([]error, len(l.shards))
	var probes sync.WaitGroup
	for i, shard := range l.shards {
		n := s.nodes[i%len(s.nodes)]
		p := probe.Prober{Login: l.options(n, ""), Timeout: harness.Patience}
		probes.Go(func() {
			errs[i] = testkit.Poll(ctx, sitePatience, retryInterval, fmt.Sprintf("shard %d to serve", shard.ID), func(ctx context.Context) error {
				return p.One(ctx, probe.Node{ID: n.ID, URL: p.Login.URL}, shard).Err
			})
		})
	}
	probes.Wait()
	noError(l.t, errors.Join(errs...))
}

// awaitPublishers ensures that the history has messages which one site acknowledged without the other.
func (l *siteLoss) awaitPublishers() {
	want := l.traffic.Acked() + 200
	harness.Wait(l.t, sitePatience, "the publishers to continue", func(context.Context) error {
		if l.traffic.Acked() < want {
			return traffic.ErrTooFew
		}
		return nil
	})
}
