package transport

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/transport/transporttest"
)

type faultyDNS struct {
	Network
	delay time.Duration
	err   error
}

func (d faultyDNS) Lookup(ctx context.Context, addr string) ([]string, error) {
	if time.Sleep(d.delay); d.err != nil {
		return nil, d.err
	}
	return d.Network.Lookup(ctx, addr)
}

func TestDialsOutlastTheNameServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hub := transporttest.NewHub()
		for _, host := range []string{"a", "b"} {
			l, _ := hub.Node(host).Listen(":1")
			t.Cleanup(func() { _ = l.Close() })
		}
		hub.Cut("me", "silent")
		n := &names{ctx: t.Context(), latest: map[string]*lookup{}}
		down, gone := &net.DNSError{IsTimeout: true}, &net.DNSError{IsNotFound: true}
		for _, c := range []struct {
			name          string
			hosts         []string
			dns           faultyDNS
			hello, checks bool
			want          string
		}{
			{name: "first slow lookup", hosts: []string{"a"}, dns: faultyDNS{delay: 5 * time.Second}, checks: true},
			{name: "second slow lookup", hosts: []string{"a"}, dns: faultyDNS{delay: 5 * time.Second}, checks: true, want: "a:1"},
			{name: "no name server", dns: faultyDNS{delay: 20 * time.Second, err: down}, want: "a:1"},
			{name: "record deleted", dns: faultyDNS{err: gone}, want: "a:1"},
			{name: "record deleted, hello", dns: faultyDNS{err: gone}, hello: true},
			{name: "moved", hosts: []string{"b"}, checks: true, want: "b:1"},
			{name: "several addresses", hosts: []string{"silent", "closed", "a"}, checks: true, want: "a:1"},
		} {
			hub.SetName("peer", c.hosts...)
			c.dns.Network = hub.Node("me")
			n.network = c.dns
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			got := ""
			if conn, err := n.dial(ctx, "peer:1", c.hello); err == nil {
				got = conn.RemoteAddr().String()
				_ = conn.Close()
			}
			cancel()
			ctx, cancel = context.WithTimeout(t.Context(), 7*time.Second)
			if err := n.check(ctx, "peer:1"); got != c.want || (err == nil) != c.checks {
				t.Errorf("%s: reached %q, want %q; check: %v", c.name, got, c.want, err)
			}
			cancel()
			n.wg.Wait()
		}
	})
}
