package recovery

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

// consumeAsGroup reads the stream orders in the group billing, and commits. It returns the member, which is still in the group.
func (s *shop) consumeAsGroup(want ...string) *kgo.Client {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), harness.Patience)
	defer cancel()
	listeners, err := s.api.Listeners(ctx)
	s.check(nil, err)
	c, err := kgo.NewClient(kgo.SeedBrokers(listeners[slices.IndexFunc(listeners, func(l client.Listener) bool { return l.Name == "kafka" })].Addr),
		kgo.SASL(plain.Auth{User: "acme:ann", Pass: "secret"}.AsMechanism()), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"),
		kgo.DisableAutoCommit())
	s.check(nil, err)
	s.Cleanup(c.Close)
	var got []string
	for !slices.Contains(got, want[len(want)-1]) && ctx.Err() == nil {
		c.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	if !slices.Equal(got, want) {
		s.Fatalf("the Kafka group got %q, want %q", got, want)
	}
	s.check(nil, c.CommitUncommittedOffsets(ctx))
	return c
}

// TestRestoreTenantWithAKafkaGroup restores twice, so that the second backup has a committed offset after a jump in the positions.
func TestRestoreTenantWithAKafkaGroup(t *testing.T) {
	harness.Long(t)
	harness.Parallel(t)
	s := startShop(t, 1, 2, "--set", `listeners=[{name: kafka, protocol: kafka, addr: "127.0.0.1:0"}]`)
	acme := s.api.ForTenant("acme")
	s.cli("tenant add acme")
	s.check(acme.CreateUser(t.Context(), view.NewUser{Name: "ann", UserChange: view.UserChange{Password: new("secret")}}))
	s.check(acme.CreateRule(t.Context(), view.NewRule{Rule: view.Rule{Allow: "all", Users: []string{"ann"}, Topics: []string{"#", "$stream/#"}}}))
	s.cli("stream create orders --filter orders/# --max-age 7d --tenant acme")
	publish := func(prefix string) []string {
		all := numbered(prefix, 3)
		for _, payload := range all {
			s.publish("orders/0", payload, false)
		}
		return all
	}
	var unread []string
	for round := range 2 {
		member := s.consumeAsGroup(append(unread, publish(fmt.Sprint("read ", round, "."))...)...)
		if out := s.cli("client ls --tenant acme"); !strings.Contains(out, " Kafka ") {
			t.Errorf("client ls shows no Kafka connection:\n%s", out)
		}
		if out := s.cli("export"); strings.Contains(out, "billing") {
			t.Errorf("the export has the group:\n%s", out)
		}
		unread = publish(fmt.Sprint("unread ", round, "."))
		s.file += fmt.Sprint(round)
		s.cli("cluster backup " + s.file)
		member.Close()
		s.cli("tenant rm acme --yes")
		s.restore(0, "--tenant acme")
	}
	s.consumeAsGroup(unread...)
}
