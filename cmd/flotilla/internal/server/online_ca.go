package server

import (
	"context"
	"errors"
	"net"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
	"github.com/flotilla-mqtt/flotilla/internal/pki"
	"github.com/flotilla-mqtt/flotilla/internal/pki/ca"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

const (
	// renewEvery is how often a node checks whether its certificates are due.
	renewEvery = time.Minute
	// admitTimeout leaves time for the answer before the cluster port closes the connection.
	admitTimeout = 4 * time.Second
	// ProxiedListener is the name of the listener that flotilla init writes for a load balancer.
	ProxiedListener = "proxied"
)

// onlineCA renews a node's certificates and admits new nodes. It is nil without ca.dir.
type onlineCA struct {
	dir pki.Dir
	cfg *config.Config
	lg  *zap.Logger
}

// openOnlineCA renews the certificates, which may have expired while the node was down, and tells the node of the CA.
func openOnlineCA(c *config.Config, node *cluster.Config, lg *zap.Logger) *onlineCA {
	if c.CA.Dir == "" {
		return nil
	}
	o := &onlineCA{dir: pki.Dir(c.CA.Dir), cfg: c, lg: lg}
	o.renew()
	node.JoinArgument, node.Removed = o.joinArgument, o.deleteKeys
	return o
}

// renew reports whether it has replaced a certificate. The node goes on after a failure, until the old one expires.
func (o *onlineCA) renew() bool {
	renewed, err := o.dir.Renew(o.cfg.ServerNames(), time.Duration(o.cfg.CA.Validity))
	if err != nil {
		o.lg.Error("cannot renew the certificates in ca.dir", zap.String("event", "tls.reload_failed"), zap.Error(err))
	} else if renewed {
		o.lg.Info("renewed the certificates in ca.dir")
	}
	return renewed
}

func (o *onlineCA) joinArgument(secret string, addrs []string) string {
	authority, err := ca.Open(string(o.dir))
	if err != nil {
		o.lg.Error("cannot read the CA in ca.dir", zap.Error(err))
		return ""
	}
	return pki.Token{Secret: secret, Addrs: addrs, Pin: authority.Fingerprint()}.String()
}

func (o *onlineCA) deleteKeys() {
	if err := o.dir.DeleteCAKeys(); err != nil {
		o.lg.Error("cannot delete the keys of the CAs from this removed node", zap.Error(err))
	}
}

// start serves flotilla join, and renews the certificates until stop is called.
func (o *onlineCA) start(ctx context.Context, node *cluster.Node, port *adminPort) (stop func()) {
	if o == nil {
		return func() {}
	}
	strangers := o.lg.WithOptions(zap.WrapCore(func(c zapcore.Core) zapcore.Core {
		return zapcore.NewSamplerWithOptions(c, time.Second, 2, 0)
	}))
	node.ServeEnrollments(func(conn net.Conn) {
		if err := o.dir.Serve(conn, o.member(ctx, node, conn.RemoteAddr())); err != nil {
			strangers.Warn("join request rejected", zap.String("event", "guard.refused"), zap.String("reason", "join"),
				zap.Stringer("peer", conn.RemoteAddr()), zap.Error(err))
		}
	})
	renewing, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for tick := time.Tick(renewEvery); ; {
			select {
			case <-renewing.Done():
				return
			case <-tick:
			}
			if o.renew() {
				_ = errors.Join(node.ReloadTLS(), port.reload()) // each port logs its failure
			}
		}
	}()
	return func() { cancel(); <-done }
}

func (o *onlineCA) member(ctx context.Context, node *cluster.Node, from net.Addr) pki.Member {
	m := pki.Member{Validity: time.Duration(o.cfg.CA.Validity), Shared: pki.Shared{Names: o.cfg.CA.Names}}
	for i := range o.cfg.Listeners {
		if l := &o.cfg.Listeners[i]; l.Name == ProxiedListener {
			m.Shared.TrustedProxies = l.TrustedProxies
		}
	}
	m.Admit = func(n pki.Node, secret string, key []byte) error {
		timed, cancel := context.WithTimeout(ctx, admitTimeout)
		defer cancel()
		err := node.Enroll(timed, command.Node{ID: n.ID, ClusterAddr: n.Addr, Roles: n.Roles, Zone: n.Zone, FeatureLevel: n.FeatureLevel}, secret, key)
		if err == nil {
			entry := view.LocalAuditEntry(node.ID(), view.AuditChange, "join-node", n.ID, nil)
			entry.Actor, entry.Address = "join-token", from.String()
			node.CommitAudit(timed, entry)
		}
		return err
	}
	return m
}
