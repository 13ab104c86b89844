package recovery

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// openShop has the tenant acme, whose user ann may do everything.
func openShop(t *testing.T) *shop {
	t.Helper()
	s := startShop(t, 1, 2)
	s.cli("tenant add acme")
	acme := s.api.ForTenant("acme")
	s.check(acme.CreateUser(t.Context(), view.NewUser{Name: "ann", UserChange: view.UserChange{Password: new("secret")}}))
	s.check(acme.CreateRule(t.Context(), view.NewRule{Rule: view.Rule{Allow: "all", Users: []string{"ann"}, Topics: []string{"#", "$stream/#", "$share/#"}}}))
	return s
}

func (s *shop) order(prefix string, n int) []string {
	s.Helper()
	all := numbered(prefix, n)
	for _, payload := range all {
		s.publish("orders/0", payload, false)
	}
	return all
}

// read resumes a session, and leaves it offline with the wanted messages acknowledged.
func (s *shop) read(id string, want []string) {
	s.Helper()
	d := device.Connect(s.T, s.n, id, login("acme:ann"))
	if got := d.Wait(s.T, len(want)); !slices.Equal(got, want) {
		s.Fatalf("%s got %q, want %q", id, got, want)
	}
	d.MustPublish(s.T, "nowhere", "its answer follows the acknowledgements", 1)
	s.disconnect(d, id)
}

func TestRestoredStreamFindsItsReadersAndGroups_I44(t *testing.T) {
	harness.Long(t)
	harness.Parallel(t)
	s := openShop(t)
	s.cli("stream create orders --filter orders/# --max-age 7d --partitions 3 --tenant acme")
	s.cli("queue create billing --stream orders --tenant acme")
	s.leave("behind", "acme:ann", "$stream/orders")
	s.leave("ahead", "acme:ann", "$stream/orders")
	s.leave("worker", "acme:ann", "$share/billing/orders/#")
	first := s.order("first ", 3)
	for _, id := range []string{"behind", "ahead", "worker"} {
		s.read(id, first)
	}
	saved := s.order("saved ", 3)
	s.cli("cluster backup " + s.file)

	// One reader passes the end of the backup, and is connected when the stream is deleted.
	lost := s.order("lost ", 5)
	s.read("ahead", slices.Concat(saved, lost))
	d := device.Connect(t, s.n, "ahead", login("acme:ann"))
	s.order("seen ", 1)
	d.Wait(t, 1)
	var repeated []string
	for round := range 2 {
		s.cli("stream rm orders --yes --tenant acme")
		_ = d.WaitGone(t, harness.Patience)
		s.restore(0, "--tenant acme --stream orders")
		fresh := s.order(fmt.Sprint("new ", round, "."), 2)
		s.read("ahead", slices.Concat(repeated, fresh))
		s.read("behind", slices.Concat(saved, fresh))
		s.read("worker", slices.Concat(saved, fresh))
		// Nothing tells the next restore that this one has used the same backup.
		saved = slices.Concat(first, saved)
		repeated = saved
	}
}

func TestRestoreOfANewerBackupSkipsNothing_I44(t *testing.T) {
	harness.Long(t)
	harness.Parallel(t)
	s := openShop(t)
	s.cli("stream create orders --filter orders/# --max-age 7d --partitions 1 --tenant acme")
	s.cli("queue create billing --stream orders --tenant acme")
	s.leave("reader", "acme:ann", "$stream/orders")
	s.leave("worker", "acme:ann", "$share/billing/orders/#")
	first := s.order("first ", 2)
	s.read("reader", first)
	s.read("worker", first)
	older, newer := s.file+".older", s.file
	s.cli("cluster backup " + older)
	unread := s.order("unread ", 4)
	s.cli("cluster backup " + newer)

	// New messages take the offsets of the unread ones.
	s.cli("stream rm orders --yes --tenant acme")
	s.file = older
	s.restore(0, "--tenant acme --stream orders")
	between := s.order("between ", 3)
	s.read("reader", between)
	s.read("worker", between)

	s.cli("stream rm orders --yes --tenant acme")
	s.file = newer
	s.restore(0, "--tenant acme --stream orders")
	s.read("reader", slices.Concat(first, unread))
	s.read("worker", slices.Concat(first, unread))
}

func TestRestoreNamesAGroupThatCannotReadTheStream(t *testing.T) {
	harness.Long(t)
	harness.Parallel(t)
	s := openShop(t)
	s.cli("stream create orders --filter orders/+ --max-age 7d --tenant acme")
	saved := s.order("saved ", 2)
	s.cli("cluster backup " + s.file)
	s.cli("stream rm orders --yes --tenant acme")
	s.cli("stream create orders --filter orders/# --max-age 7d --tenant acme")
	s.cli("queue create wide --stream orders --tenant acme")
	s.cli("queue create narrow --stream orders --filter orders/0 --tenant acme")
	s.leave("worker", "acme:ann", "$share/narrow/orders/0")
	s.leave("reader", "acme:ann", "$stream/orders")
	s.cli("stream rm orders --yes --tenant acme")
	for range 2 {
		if _, said := s.restore(1, "--tenant acme --stream orders"); !strings.Contains(said, "wide/orders/#") || strings.Contains(said, "narrow") {
			t.Errorf("the command names other groups than wide:\n%s", said)
		}
	}
	s.cli("queue rm wide --yes --tenant acme")
	s.restore(0, "--tenant acme --stream orders")
	s.read("worker", saved)
	s.read("reader", saved)
}

func TestRestoredSharedSubscriptionFindsItsMembers(t *testing.T) {
	harness.Long(t)
	harness.Parallel(t)
	s := openShop(t)
	acme := s.api.ForTenant("acme")
	awaitShares := func(want int) {
		t.Helper()
		harness.Wait(t, harness.Patience, fmt.Sprint(want, " shared subscriptions that end with their members"), func(ctx context.Context) error {
			list, err := acme.Shares(ctx, "", "", client.ListOptions{})
			if err != nil || len(list.Items) != want || want > 0 && list.Items[0].KeepS != 0 {
				return fmt.Errorf("%+v, %w", list.Items, err)
			}
			return nil
		})
	}
	s.leave("worker", "acme:ann", "$share/billing/orders/#")
	saved := s.order("order ", 5)
	s.cli("cluster backup " + s.file)
	s.check(nil, acme.DeleteSession(t.Context(), "worker"))
	awaitShares(0)

	// A newer session supersedes the only member.
	d := device.Connect(t, s.n, "worker", login("acme:ann"))
	d.MustSubscribe(t, mqtt.SubscribeFilter{Filter: "other", QoS: 1})
	if _, said := s.restore(8, "--tenant acme"); !strings.Contains(said, "billing/orders/#") || !strings.Contains(said, `"worker"`) {
		t.Errorf("the refusal does not name the queue and its member:\n%s", said)
	}
	s.disconnect(d, "worker")
	s.check(nil, acme.DeleteSession(t.Context(), "worker"))

	s.restore(0, "--tenant acme")
	s.restore(0, "--tenant acme")
	awaitShares(1)
	s.read("worker", saved)
}

func TestCopyUnderADeletedNameReusesNoPosition_I43(t *testing.T) {
	harness.Long(t)
	harness.Parallel(t)
	s := openShop(t)
	// positions returns the first and the next position of the only partition of a stream.
	positions := func(tenant, stream string) (first, next uint64) {
		t.Helper()
		v, err := s.api.ForTenant(tenant).Stream(t.Context(), stream)
		if err != nil || v.Messages != 3 {
			t.Fatalf("stream %s of %s: %+v, %v", stream, tenant, v, err)
		}
		return v.PartitionList[0].FirstPosition, v.PartitionList[0].NextPosition
	}
	s.cli("stream create orders --filter orders/# --max-age 7d --partitions 1 --tenant acme")
	s.leave("reader", "acme:ann", "$stream/orders")
	s.read("reader", s.order("read ", 1))
	unread := s.order("unread ", 2)
	s.cli("cluster backup " + s.file)

	for _, c := range []struct{ tenant, stream, restore, remove string }{
		{"acme", "copy", "--tenant acme --stream orders --as copy", "stream rm copy --yes --tenant acme"},
		{"twin", "orders", "--tenant acme --as twin", "tenant rm twin --yes"},
	} {
		s.restore(0, c.restore)
		first, used := positions(c.tenant, c.stream)
		if first != 1 {
			t.Errorf("restore %s: the copy under a new name starts at %d", c.restore, first)
		}
		s.cli(c.remove)
		s.restore(0, c.restore)
		if first, _ = positions(c.tenant, c.stream); first < used {
			t.Errorf("restore %s: the copy starts at %d, but the positions below %d were used", c.restore, first, used)
		}
	}
	s.cli("tenant resume twin")
	if got := device.Connect(t, s.n, "reader", login("twin:ann")).Wait(t, len(unread)); !slices.Equal(got, unread) {
		t.Errorf("the reader in the copy got %q, want %q", got, unread)
	}

	s.cli("stream rm orders --yes --tenant acme")
	s.restore(0, "--tenant acme --stream orders")
	if first, _ := positions("acme", "orders"); first != 1 {
		t.Errorf("the stream starts at %d under its own name", first)
	}
}
