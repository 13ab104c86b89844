package lease

import (
	"reflect"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
)

// A request that was delayed on its way says nothing about the leases that its gateway has got since.
func TestOnlyTheNewestRequestShortensALease_I5(t *testing.T) {
	now := time.Now()
	soon := now.Add(time.Second)
	e := NewExpiries(100*time.Millisecond, 5*time.Second, now)
	if e.Expired("silent", soon) || !e.Expired("silent", now.Add(6*time.Second)) || e.Settled([]string{"silent"}) {
		t.Error("a node that a new leader has not heard from does not have the longest lease")
	}
	for _, c := range []struct {
		what    string
		r       Renewal
		expired bool
	}{
		{"sent before this leader's first grant", Renewal{Incarnation: 2, Seq: 1}, false},
		{"with time left", Renewal{Incarnation: 2, Seq: 3, Known: true, Left: 4 * time.Second}, false},
		{"overtaken", Renewal{Incarnation: 2, Seq: 2, Known: true}, false},
		{"from an earlier process", Renewal{Incarnation: 1, Seq: 9, Known: true}, false},
		{"newest", Renewal{Incarnation: 2, Seq: 4, Known: true, Wanted: true}, true},
	} {
		c.r.Node = "n"
		if e.Grant(c.r, now); e.Expired("n", soon) != c.expired || e.Settled(nil) != c.expired {
			t.Errorf("after a request %s: expired is not %v", c.what, c.expired)
		}
	}
	if e.Expired("n", now.Add(105*time.Millisecond)) {
		t.Error("no allowance for a slower clock")
	}
}

func TestRoutingLeaseCoversEarlierPublishes(t *testing.T) {
	l := New()
	l.base = l.base.Add(-time.Hour)
	sent := time.Now().Add(-time.Second)
	l.Extend(sent, time.Hour)
	l.ExtendRouting(sent, 500*time.Millisecond)
	if l.Routes() || !l.RoutesFor(sent) {
		t.Errorf("expired on arrival: routes now %v, routes what was read before %v", l.Routes(), l.RoutesFor(sent))
	}
	if l.Drop(); l.RoutesFor(sent) {
		t.Error("a dropped lease routes")
	}
}

func TestWireFormat(t *testing.T) {
	req := Request{Incarnation: 1, Term: 2, Seq: 3, Left: 4, RoutingLeft: 5, Routing: true}
	grant := Grant{Incarnation: 1, Revision: 2, Term: 3, Length: 4, Routing: 5, Floors: map[uint32]uint64{6: 7}}
	fence := Fence{Shard: 1, Index: 2, Gateways: map[string]uint64{"n": 3}}
	for _, c := range []struct {
		value  interface{ Append([]byte) []byte }
		golden string
		decode func([]byte) (any, error)
	}{
		{&req, "\x01\x02\x03\x04\x05\x01", func(b []byte) (any, error) {
			d := wire.Dec{B: b}
			r := ReadRequest(&d)
			return &r, d.Err()
		}},
		{&grant, "\x01\x02\x03\x04\x05\x01\x06\x07", func(b []byte) (any, error) { g, err := DecodeGrant(b); return &g, err }},
		{&fence, "\x01\x02\x01\x01n\x03", func(b []byte) (any, error) { f, err := DecodeFence(b); return &f, err }},
	} {
		b := c.value.Append(nil)
		if back, err := c.decode(b); string(b) != c.golden || err != nil || !reflect.DeepEqual(back, c.value) {
			t.Errorf("%+v is %q, and decodes as %+v, %v", c.value, b, back, err)
		}
		for n := range b {
			if _, err := c.decode(b[:n]); err == nil {
				t.Errorf("%d bytes of %T were accepted", n, c.value)
			}
		}
	}
}
