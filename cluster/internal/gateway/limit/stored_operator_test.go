package limit_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// importUsers imports 1,000 users, who take about a third of a smallStore's limit.
func importUsers(t *testing.T, n *cluster.Node, batch int) error {
	var in view.UserImport
	for i := range 1000 {
		hash := "$sha256$suffix$" + strings.Repeat("A", 22) + "==$" + strings.Repeat("A", 43) + "="
		in.Users = append(in.Users, view.HashedUser{Name: fmt.Sprintf("device-%d-%d", batch, i), Hash: hash})
	}
	_, err := n.Access.ImportUsers(t.Context(), in)
	return err
}

func wantStoredRefusal(t *testing.T, what string, err error) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), "limit on stored state") {
		t.Errorf("%s: got %v, want a refusal that names the limit", what, err)
	}
}

func errorOf[T any](_ T, err error) error { return err }

func TestImportBeyondTheLimitStoresNobody(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newSmallStore(t)
		var err error
		batches := 0
		for ; batches < 10; batches++ {
			if err = importUsers(t, s.store, batches); err != nil {
				break
			}
		}
		wantStoredRefusal(t, "import", err)
		if page, err := s.store.Access.Users(t.Context(), view.Query{}); err != nil || batches == 0 || page.Count != int64(1000*batches) {
			t.Errorf("%d imports have stored %d users: %v", batches, page.Count, err)
		}
		time.Sleep(2 * time.Second)
		if _, err := s.connect(mqttc.Options{ClientID: "new"}); err != nil {
			t.Errorf("a new session after the refused import: %v", err)
		}
	})
}

func TestFullStateRefusesOnlyAdditionsOfOperators(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s, ctx := newSmallStore(t), t.Context()
		if err := importUsers(t, s.store, 0); err != nil {
			t.Fatal(err)
		}
		s.abandonUntil("state_full")
		n := s.gateway // it has no limit of its own
		wantStoredRefusal(t, "import", importUsers(t, n, 1))
		wantStoredRefusal(t, "user", errorOf(n.Access.AddUser(ctx, view.NewUser{Name: "u", UserChange: view.UserChange{Generate: true}})))
		wantStoredRefusal(t, "tenant", errorOf(n.Access.AddTenant(ctx, view.NewTenant{Name: "shop"})))
		wantStoredRefusal(t, "topic", errorOf(n.Access.SetPredefinedTopic(ctx, view.PredefinedTopic{ID: 1, Topic: "a"})))
		wantStoredRefusal(t, "stream", errorOf(n.Admin.CreateStream(ctx, view.NewStream{Name: "s", Filter: "a", MaxAgeS: 60})))
		wantStoredRefusal(t, "queue", errorOf(n.Admin.DeclareQueue(ctx, view.NewQueue{Name: "q", Filter: "a"})))
		rule := view.NewRule{Rule: view.Rule{Allow: "publish", Topics: []string{"a"}}, RuleOptions: view.RuleOptions{Default: "allow"}}
		wantStoredRefusal(t, "rule", errorOf(n.Access.AddRule(ctx, rule, nil)))
		for what, err := range map[string]error{
			"repeated import": importUsers(t, n, 0),
			"new password":    errorOf(n.Access.ChangeUser(ctx, "device-0-0", view.UserChange{Generate: true})),
			"ban":             errorOf(n.Access.AddBan(ctx, view.NewBan{Subject: "user:phone"})),
			"deny rule":       errorOf(n.Access.AddRule(ctx, view.NewRule{Rule: view.Rule{Deny: "publish", Topics: []string{"a"}}, RuleOptions: rule.RuleOptions}, nil)),
			"removal":         errorOf(n.Access.RemoveUser(ctx, "device-0-1")),
		} {
			if err != nil {
				t.Errorf("%s: %v", what, err)
			}
		}
	})
}

func TestUsersCountTowardTheLimitOfSessions(t *testing.T) { testUsersAboveTheLimit(t, false) }

func TestUsersOfAnUpgradedClusterLockNobodyOut(t *testing.T) { testUsersAboveTheLimit(t, true) }

func testUsersAboveTheLimit(t *testing.T, upgraded bool) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newSmallStore(t)
		if upgraded {
			unmark := command.AppendSet(nil, &command.Set{Setting: command.Setting{Key: setting.FormedClosed().Key}})
			if _, err := s.store.CommitRoster(t.Context(), unmark); err != nil {
				t.Fatal(err)
			}
		}
		for i := range 30 { // as 0.6.0 has stored them, without a limit
			put := command.PutUsers{Users: []command.User{{Name: fmt.Sprint("old", i), Hash: strings.Repeat("h", 50_000)}}}
			if _, err := s.store.CommitRoster(t.Context(), command.AppendPutUsers(nil, &put)); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(3 * time.Second)
		if _, err := s.connect(mqttc.Options{ClientID: "new"}); (err == nil) != upgraded {
			t.Errorf("upgraded %v: a new session gets %v", upgraded, err)
		}
		if detail := s.abandonUntil("state_filling"); !strings.Contains(detail, "flotilla user rm") {
			t.Errorf("the alarm does not name the users: %s", detail)
		}
		wantStoredRefusal(t, "import", importUsers(t, s.store, 0))
	})
}

func TestOverfullStateRefusesOnlyDeduplicationIDs(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newSmallStore(t)
		for name, window := range map[string]uint32{"a": 3600, "b": 3600, "c": 3600, "d": 3600, "plain": 0} {
			stream := view.NewStream{Name: name, Filter: fmt.Sprint(window), MaxAgeS: 60, DedupWindowS: window}
			if _, err := s.store.Admin.CreateStream(t.Context(), stream); err != nil {
				t.Fatal(err)
			}
		}
		publish := func(topic, id string) func() (view.Published, error) {
			m := view.Message{Topic: topic, QoS: 1}
			m.Properties.User = map[string]string{"flotilla-id": id}
			return s.store.Admin.BeginPublish(t.Context(), &m)
		}
		var err error
		for round := 0; err == nil && round < 10; round++ {
			var last func() (view.Published, error)
			for i := range 1000 {
				last = publish("3600", fmt.Sprint(round, "-", i))
			}
			_, err = last()
			time.Sleep(time.Second)
		}
		if err == nil || !strings.Contains(err.Error(), "deduplication IDs") {
			t.Errorf("a new ID: %v", err)
		}
		for topic, id := range map[string]string{"3600": "", "0": "x"} {
			if _, err := publish(topic, id)(); err != nil {
				t.Errorf("topic %s with the ID %q: %v", topic, id, err)
			}
		}
	})
}
