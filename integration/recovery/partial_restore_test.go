package recovery

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// shop is a cluster with the tenant acme, and a backup of it.
type shop struct {
	*testing.T
	n    *harness.Node
	api  *client.Client
	file string
}

func startShop(t *testing.T, nodes, shards int, flags ...string) *shop {
	t.Helper()
	c := harness.Start(t, harness.Options{Nodes: nodes, Flags: append([]string{
		"--set", fmt.Sprint("settings.shards=", shards), "--set", "auth.chain=[{type: builtin}]", "--set", "auth.allow_anonymous=true",
	}, flags...)})
	api, err := client.New(client.Options{Endpoints: []string{c.Nodes[0].AdminURL()}, Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	return &shop{T: t, n: c.Nodes[0], api: api, file: filepath.Join(t.TempDir(), "monday.backup")}
}

func (s *shop) cli(line string) string {
	s.Helper()
	return mustCLI(s.T, s.n, strings.Fields(line)...)
}

func (s *shop) check(_ any, err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func login(user string) func(*mqttc.Options) {
	return func(o *mqttc.Options) { o.Username, o.Password = user, []byte("secret") }
}

func (s *shop) publish(topic, payload string, retain bool) {
	s.Helper()
	s.check(s.api.ForTenant("acme").Publish(s.Context(), view.Message{Topic: topic, Payload: payload, QoS: 1, Retain: retain}))
}

func (s *shop) leave(id, user string, filters ...string) {
	s.Helper()
	d := device.Connect(s.T, s.n, id, login(user))
	for _, f := range filters {
		d.MustSubscribe(s.T, mqtt.SubscribeFilter{Filter: f, QoS: 1})
	}
	s.disconnect(d, id)
}

func (s *shop) disconnect(d *device.Device, id string) {
	s.Helper()
	_ = d.Close()
	harness.Wait(s.T, harness.Patience, id+" to be offline", func(ctx context.Context) error {
		if session, err := s.api.ForTenant("acme").Session(ctx, id); err != nil || session.Connected {
			return fmt.Errorf("%+v, %w", session, err)
		}
		return nil
	})
}

// fill gives acme something of every kind, and takes the backup. The payloads on big/ are stored in parts, and need several
// requests in a stream, a queue and a session.
func (s *shop) fill() *shop {
	s.Helper()
	ctx, acme := s.Context(), s.api.ForTenant("acme")
	s.cli("tenant add acme quota.sessions=77 client.logins=0 hosts=acme.example")
	for name, change := range map[string]view.UserChange{
		"ann": {Password: new("secret"), Groups: &[]string{"staff"}}, "bob": {Password: new("secret"), Groups: &[]string{"staff"}},
		"cid": {Password: new("secret"), Disabled: new(true)}, "key": {PSK: "00112233445566778899aabbccddeeff"}, "cert": {},
	} {
		s.check(acme.CreateUser(ctx, view.NewUser{Name: name, UserChange: change, WithoutCredentials: true}))
	}
	s.check(acme.CreateRule(ctx, view.NewRule{Rule: view.Rule{Allow: "all", Groups: []string{"staff"}, Topics: []string{"#", "$stream/#", "$share/#"}}}))
	s.check(acme.SetPredefinedTopic(ctx, view.PredefinedTopic{ID: 7, Topic: "a/b"}))
	s.cli("ban add client:thief --tenant acme -y")
	s.cli("stream create orders --filter orders/# --max-age 7d --partitions 3 --tenant acme")
	s.cli("stream create short --filter orders/# --max-age 7d --max-bytes 1KiB --tenant acme")
	s.cli("stream create big --filter big/# --max-age 7d --tenant acme")
	s.check(acme.DeclareQueue(ctx, view.NewQueue{Name: "jobs", Filter: "jobs/#", Partitions: 2, QueueOptions: view.QueueOptions{DeadLetterExpired: true}}))
	s.check(acme.DeclareQueue(ctx, view.NewQueue{Name: "bulk", Filter: "big/#"}))
	s.leave("keeper", "acme:ann", "orders/#", "big/#")
	s.leave("worker", "acme:ann", "$share/crew/jobs/#")
	s.leave("bobs", "acme:bob", "orders/#")
	for i := range 20 {
		s.publish(fmt.Sprint("orders/", i%5), fmt.Sprint("read ", i), false)
	}
	reader := device.Connect(s.T, s.n, "reader", login("acme:ann"))
	reader.MustSubscribe(s.T, mqtt.SubscribeFilter{Filter: "$stream/orders@earliest", QoS: 1})
	reader.Wait(s.T, 20)
	reader.MustPublish(s.T, "nowhere", "its answer follows the acknowledgements", 1)
	s.disconnect(reader, "reader")
	s.check(acme.DeclareQueue(ctx, view.NewQueue{Name: "billing", Stream: "orders", Partitions: 1}))
	for i := range 6 {
		s.publish("orders/0", fmt.Sprint("unread ", i), false)
		s.publish(fmt.Sprint("jobs/", i), fmt.Sprint("job ", i), false)
		s.publish(fmt.Sprint("big/", i), strings.Repeat(fmt.Sprint(i), 600<<10), i == 0)
		s.publish(fmt.Sprint("config/", i), "old", true)
	}
	idler := device.Connect(s.T, s.n, "idler", login("acme:ann"), device.Transient, device.ManualAck) // makes the group read its stream
	idler.MustSubscribe(s.T, mqtt.SubscribeFilter{Filter: "$share/billing/orders/#", QoS: 1})
	idler.Wait(s.T, 6)
	_ = idler.Close()
	s.publish("$own/config", "old", true)
	s.publish("$delayed/9000/jobs/later", "later", false)
	source := device.Connect(s.T, s.n, "source", login("acme:ann"), device.Transient)
	s.check(source.Publish(ctx, &mqtt.Publish{Topic: []byte("jobs/stale"), Payload: []byte("stale"), QoS: 1, HasExpiry: true, Expiry: 1}))
	_ = source.Close()
	harness.Wait(s.T, harness.Patience/4, "the messages to expire", func(context.Context) error {
		if all := s.content("acme"); len(all["dead jobs"]) != 1 || len(all["queue crew"]) != 6 || len(all["sessions"]) != 4 {
			return fmt.Errorf("dead letters %v, queue %v, sessions %v", all["dead jobs"], all["queue crew"], all["sessions"])
		}
		return nil
	})
	s.cli("cluster backup " + s.file)
	return s
}

// content lists what a tenant has, without the fields that a restore may change.
func (s *shop) content(tenant string) map[string][]string {
	s.Helper()
	ctx, api, all, o := s.Context(), s.api.ForTenant(tenant), map[string][]string{}, client.ListOptions{}
	add := func(name string, values ...any) {
		raw, err := json.Marshal(values)
		s.check(nil, err)
		if len(raw) > 1000 {
			raw = fmt.Appendf(raw[:500:500], " and %d bytes", len(raw))
		}
		all[name] = append(all[name], string(raw))
	}
	for _, u := range items(s, api.Users) {
		add("users", u.Name, u.State, u.Groups, u.HasPSK)
	}
	add("credentials", items(s, api.UserCredentials), items(s, api.PredefinedTopics), len(items(s, api.Bans)))
	for _, st := range items(s, api.Streams) {
		add("streams", st.Name, st.Filter, st.MaxAgeS, st.MaxBytes, st.Partitions, st.Restoring)
		list, err := api.StreamMessages(ctx, st.Name, client.StreamQuery{}, o)
		for s.check(nil, err); len(list.Items) > 0; list.Items = list.Items[1:] {
			add("stream "+st.Name, list.Items[0])
		}
	}
	shares, err := api.Shares(ctx, "", "", o)
	s.check(nil, err)
	for _, q := range shares.Items {
		if g := q.Group; g != nil {
			st, _ := api.Stream(ctx, g.Stream) // without it, the group has no positions
			for i, p := range st.PartitionList[:min(len(st.PartitionList), len(g.Positions))] {
				if g.Positions[i] == p.NextPosition {
					g.Positions[i] = 0 // the end jumps in a restore
				}
			}
		}
		add("queues", q.Name, q.Filter, q.Partitions, q.Declared, q.Group)
		for _, ref := range []view.QueueRef{{Name: q.Name, Filter: q.Filter}, {Name: q.Name, Filter: q.Filter, Dead: true}} {
			if ref.Dead && q.Declared == nil {
				continue
			}
			list, err := api.QueueMessages(ctx, ref, o)
			s.check(nil, err)
			for _, m := range list.Items {
				add(map[bool]string{false: "queue ", true: "dead "}[ref.Dead]+q.Name, m.Partition, m.Reason, m.StoredMessage)
			}
		}
	}
	slices.Sort(all["queues"])
	for _, session := range items(s, api.Sessions) {
		add("sessions", session.ClientID, session.Username, session.Subscriptions, session.InboxDepth)
	}
	slices.Sort(all["sessions"])
	for _, filter := range []string{"#", "$own/#"} {
		list, err := api.Retained(ctx, filter, o)
		s.check(nil, err)
		for _, m := range list.Items {
			add("retained", m.Topic, m.QoS)
		}
	}
	slices.Sort(all["retained"])
	delayed, err := api.DelayedMessages(ctx, "#", o)
	s.check(nil, err)
	for _, m := range delayed.Items {
		add("delayed", m.StoredMessage, time.Until(m.DueAt) > 8000*time.Second)
	}
	return all
}

func items[T any](s *shop, list func(context.Context, client.ListOptions) (view.List[T], error)) []T {
	s.Helper()
	page, err := list(s.Context(), client.ListOptions{})
	s.check(nil, err)
	return page.Items
}

func (s *shop) wantContent(tenant string, want map[string][]string) {
	s.Helper()
	if diff := cmp.Diff(want, s.content(tenant)); diff != "" {
		s.Fatalf("tenant %s (-want +got):\n%s", tenant, diff)
	}
}

type partReport struct {
	NewTenant bool                      `json:"new_tenant"`
	Counts    map[string]map[string]int `json:"counts"`
}

// restore runs the command with a pipe, and returns its report and its standard error.
func (s *shop) restore(wantCode int, flags string) (r partReport, said string) {
	s.Helper()
	backup, err := os.ReadFile(s.file)
	s.check(nil, err)
	cmd := exec.CommandContext(s.Context(), harness.Binary(s.T), strings.Fields("cluster restore - --yes --wait -o json -e "+s.n.AdminURL()+" "+flags)...)
	var out, errOut bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = bytes.NewReader(backup), &out, &errOut
	if err := cmd.Run(); cmd.ProcessState.ExitCode() != wantCode {
		s.Fatalf("restore %s: %v, want exit code %d\n%s%s", flags, err, wantCode, &out, &errOut)
	}
	if out.Len() > 0 {
		s.check(nil, json.Unmarshal(out.Bytes(), &r))
	}
	return r, errOut.String()
}

func (s *shop) wantPayloads(id, user string, want ...string) {
	s.Helper()
	d := device.Connect(s.T, s.n, id, login(user))
	if got := d.Wait(s.T, len(want)); !slices.Equal(got, want) {
		s.Errorf("%s got %.40q, want %.40q", id, got, want)
	}
	_ = d.Close()
}

func numbered(prefix string, n int) (list []string) {
	for i := range n {
		list = append(list, fmt.Sprint(prefix, i))
	}
	return list
}

// wantClientsBack checks what only the clients of a tenant from fill can see.
func (s *shop) wantClientsBack(tenant string) {
	s.Helper()
	queued := numbered("read ", 20)
	for i := range 6 {
		queued = append(queued, fmt.Sprint("unread ", i), strings.Repeat(fmt.Sprint(i), 600<<10))
	}
	s.wantPayloads("keeper", tenant+":ann", queued...)
	s.wantPayloads("reader", tenant+":ann", numbered("unread ", 6)...)
	s.wantPayloads("worker", tenant+":ann", numbered("job ", 6)...)
	for id, user := range map[string]string{"thief": "ann", "any": "cid"} {
		if _, err := device.TryConnect(s.T, s.n, id, login(tenant+":"+user)); err == nil {
			s.Errorf("%s has connected as %s", id, user)
		}
	}
}

func TestRestoreTenant(t *testing.T) {
	harness.Long(t)
	harness.Parallel(t)
	s := startShop(t, 1, 3).fill()
	want := s.content("acme")
	s.cli("tenant rm acme --yes")
	predicted, _ := s.restore(0, "--tenant acme --dry-run")
	if out := s.cli("tenant ls"); strings.Contains(out, "acme") {
		t.Fatalf("the dry run has created the tenant:\n%s", out)
	}
	if done, said := s.restore(0, "--tenant acme"); !cmp.Equal(predicted, done) || !done.NewTenant || done.Counts["sessions"]["restored"] != 4 {
		t.Errorf("the dry run says %v, and the restore %v\n%s", predicted, done, said)
	}
	s.wantContent("acme", want)
	if got, err := s.api.Tenant(t.Context(), "acme"); err != nil || got.Limits["quota.sessions"] != 77 || len(got.Hosts) != 1 || got.Restoring != 0 {
		t.Errorf("the tenant is %+v, %v", got, err)
	}
	s.restore(0, "--tenant acme")
	s.wantContent("acme", want)
	s.restore(0, "--tenant acme --as copy")
	s.wantContent("copy", want)
	if _, err := device.TryConnect(t, s.n, "ann", login("copy:ann")); err == nil {
		t.Error("the copy accepts the logins of the backup before it is resumed")
	}
	s.wantClientsBack("acme")

	// The group goes on after its restored jobs, and the stream stores publishes again.
	s.publish("orders/0", "new", false)
	biller := device.Connect(t, s.n, "biller", login("acme:ann"))
	biller.MustSubscribe(t, mqtt.SubscribeFilter{Filter: "$share/billing/orders/#", QoS: 1})
	if got := biller.Wait(t, 7); !slices.Equal(got, append(numbered("unread ", 6), "new")) {
		t.Errorf("the consumer group got %q", got)
	}
}

// TestRestoreTenantAfterInterruptions loses the answer to every second change in turn, in a cluster that has another number of
// shards and splits some meanwhile.
func TestRestoreTenantAfterInterruptions(t *testing.T) {
	harness.Long(t)
	harness.Parallel(t)
	old := startShop(t, 1, 3).fill()
	want := old.content("acme")
	s := startShop(t, 1, 2)
	target, _ := url.Parse(s.n.AdminURL())
	forward := httputil.NewSingleHostReverseProxy(target)
	var left atomic.Int32
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		if r.Method == http.MethodGet || bytes.Contains(body, []byte(`"dry_run":true`)) || bytes.Contains(body, []byte(`"suspended":false`)) || left.Add(-1) != 0 {
			forward.ServeHTTP(w, r)
			return
		}
		forward.ServeHTTP(httptest.NewRecorder(), r)
		http.Error(w, "the answer is lost", http.StatusInternalServerError)
	}))
	defer proxy.Close()
	run := int32(1)
	for ; ; run += 2 {
		left.Store(run)
		out, err := exec.CommandContext(t.Context(), harness.Binary(t), "cluster", "restore", old.file, "--tenant", "acme", "--yes", "-e", proxy.URL).CombinedOutput()
		if left.Load() > 0 {
			if err != nil {
				t.Fatalf("the last run: %v\n%s", err, out)
			}
			break
		}
		if got, _ := s.api.Tenant(t.Context(), "acme"); err == nil || got.State != view.TenantSuspended || !bytes.Contains(out, []byte("repeat the command")) {
			t.Fatalf("after change %d: %v, and the tenant is %q\n%s", run, err, got.State, out)
		}
		if run == 11 || run == 17 {
			s.cli(fmt.Sprintf("group split %d --yes --wait", run/8))
		}
	}
	if run < 20 {
		t.Errorf("the restore has made only %d changes", run)
	}
	s.wantContent("acme", want)
	s.wantClientsBack("acme")
}

func TestRestoreStreamQueueAndRetained(t *testing.T) {
	harness.Long(t)
	harness.Parallel(t)
	s := startShop(t, 1, 3).fill()
	want := s.content("acme")
	for _, part := range []string{"--stream orders", "--queue jobs"} {
		if _, said := s.restore(8, "--tenant acme "+part); !strings.Contains(said, "--as") {
			t.Errorf("the refusal of %s names no remedy: %s", part, said)
		}
	}
	watcher := device.Connect(t, s.n, "watcher", login("acme:ann"), device.Transient)
	watcher.MustSubscribe(t, mqtt.SubscribeFilter{Filter: "#", QoS: 1, RetainHandling: 2})
	for range 2 { // a deleted part comes back again
		s.cli("share rm billing --yes --tenant acme")
		s.cli("share rm jobs --yes --tenant acme")
		s.cli("stream rm orders --yes --tenant acme")
		s.restore(8, "--tenant acme --queue billing")
		for _, part := range []string{"--stream orders", "--queue jobs", "--queue billing/orders/#", "--stream orders", "--queue jobs"} {
			s.restore(0, "--tenant acme "+part)
		}
	}
	s.publish("fence", "fence", false)
	if got := watcher.Wait(t, 1); got[0] != "fence" {
		t.Errorf("a live subscriber got %.40q", got)
	}
	_ = watcher.Close()
	want["sessions"] = s.content("acme")["sessions"]
	s.wantContent("acme", want)

	s.restore(0, "--tenant acme --stream short --as monday")
	s.restore(0, "--tenant acme --queue jobs --as monday")
	if got := s.content("acme"); !cmp.Equal(got["stream monday"], want["stream short"]) || !cmp.Equal(got["queue monday"], want["queue jobs"]) {
		t.Errorf("under other names: %.3000v", got)
	}

	s.cli("retained rm # --yes --tenant acme")
	s.publish("config/1", "newer", true)
	r, _ := s.restore(0, "--tenant acme --retained config/#")
	newer, _ := s.api.ForTenant("acme").RetainedMessage(t.Context(), "config/1")
	if c := r.Counts["retained_messages"]; c["restored"] != 5 || c["superseded"] != 1 || newer.PayloadBase64 != "bmV3ZXI=" || len(r.Counts) != 1 {
		t.Errorf("retained messages: %v, and config/1 is %+v", r, newer)
	}
	s.cli("retained rm config/2 --yes --tenant acme")
	for _, c := range []struct {
		flags string
		want  int
	}{{"", 0}, {"--label again", 1}, {"--as monday", 6}} {
		if r, _ := s.restore(0, "--tenant acme --retained config/# "+c.flags); r.Counts["retained_messages"]["restored"] != c.want {
			t.Errorf("with %q: %v, want %d restored", c.flags, r, c.want)
		}
	}
	s.check(s.api.ForTenant("acme").RetainedMessage(t.Context(), "monday/config/1"))
}

func TestRestoreKeepsWhatIsNewerOrRevoked(t *testing.T) {
	harness.Long(t)
	harness.Parallel(t)
	s := startShop(t, 1, 3).fill()
	acme := s.api.ForTenant("acme")
	s.cli("user rm bob --yes --tenant acme")
	s.check(acme.ChangeUser(t.Context(), "key", view.UserChange{PSK: "ffffffffffffffffffffffffffffffff", Disabled: new(true)}))
	s.check(acme.ReplaceRules(t.Context(), view.RuleList{Rules: []view.Rule{{Allow: "all", Topics: []string{"#", "$stream/#", "$share/#"}}}}))
	s.check(acme.PurgeInbox(t.Context(), "keeper"))
	s.check(acme.PurgeQueue(t.Context(), view.QueueRef{Name: "jobs", Filter: "jobs/#"}))
	s.publish("big/new", "new", false)
	harness.Wait(t, harness.Patience, "bob to be removed", func(ctx context.Context) error {
		if u, err := acme.User(ctx, "bob"); err == nil {
			return fmt.Errorf("he is %s", u.State)
		}
		return nil
	})
	s.cli("tenant suspend acme -y") // which does not make it one that is being restored
	want := s.content("acme")
	s.check(nil, acme.DeleteSession(t.Context(), "reader"))
	r, said := s.restore(0, "--tenant acme")
	s.wantContent("acme", want)
	rules, _ := acme.Rules(t.Context())
	if tenant, _ := s.api.Tenant(t.Context(), "acme"); tenant.State != view.TenantSuspended || len(rules.Rules[0].Groups) > 0 {
		t.Errorf("the tenant is %s, with the rules %+v", tenant.State, rules)
	}
	if r.Counts["users"]["skipped"] != 1 || r.Counts["delayed_messages"]["skipped"] != 1 || !strings.Contains(said, `user "bob"`) || !strings.Contains(said, `session "bobs"`) {
		t.Errorf("the output omits what is left out: %v\n%s", r, said)
	}
	s.cli("tenant resume acme")
	s.wantPayloads("reader", "acme:ann", numbered("unread ", 6)...)
}

func TestRefusedRestoreOfAPartChangesNothing(t *testing.T) {
	harness.Long(t)
	harness.Parallel(t)
	s := startShop(t, 1, 3).fill()
	s.cli("tenant rm acme --yes")
	for flags, code := range map[string]int{
		"--tenant nobody": 4, "--tenant acme --stream none": 4, "--tenant acme --queue none": 4, "--tenant acme --stream orders": 4, "--retained none/#": 4,
		"--tenant= ": 2, "--tenant acme --stream=": 2, "--as copy": 2, "--stream a --queue b": 2, "--retained a/#/b": 2, "--tenant acme --as A/b": 8,
	} {
		s.restore(code, flags)
	}
	if code, out := flotillaCLI(t, s.n, "cluster", "restore", s.file, "--tenant", "acme"); code != 8 || !strings.Contains(out, "--yes") {
		t.Errorf("without --yes: exit code %d\n%s", code, out)
	}
	s.cli("settings set retained.max_payload 1KiB")
	if _, said := s.restore(8, "--tenant acme"); !strings.Contains(said, `"big/0"`) {
		t.Errorf("the refusal does not name the message: %s", said)
	}
	whole, err := os.ReadFile(s.file)
	s.check(nil, err)
	flipped := slices.Clone(whole)
	flipped[len(whole)-100] ^= 1
	for _, damaged := range [][]byte{flipped, whole[:len(whole)-1]} {
		s.check(nil, os.WriteFile(s.file, damaged, 0o600))
		s.restore(1, "--tenant acme --skip-bad")
	}
	if out := s.cli("tenant ls"); strings.Contains(out, "acme") {
		t.Fatalf("a refused restore has created the tenant:\n%s", out)
	}
	s.check(nil, os.WriteFile(s.file, whole, 0o600))
	if r, _ := s.restore(0, "--tenant acme --skip-bad"); r.Counts["retained_messages"]["refused"] != 1 || r.Counts["retained_messages"]["restored"] != 7 {
		t.Errorf("with --skip-bad: %v", r)
	}
}

// TestUnfinishedStreamHasNoReaders covers the time between the creation of a stream and its last message.
func TestUnfinishedStreamHasNoReaders(t *testing.T) {
	harness.Long(t)
	harness.Parallel(t)
	s := startShop(t, 1, 1)
	stream := &view.ImportStream{NewStream: view.NewStream{Name: "s", Filter: "a"}}
	d := device.Connect(t, s.n, "reader")
	for _, stream.Finish = range []bool{false, true} {
		s.check(s.api.ImportData(t.Context(), view.Import{Source: "x", FromBackup: true, Entries: []view.ImportEntry{{Stream: stream}}}))
		d.MustPublish(t, "a", "live", 1)
		ack, err := d.SubscribePacket(t.Context(), &mqtt.Subscribe{Filters: []mqtt.SubscribeFilter{{Filter: "$stream/s", QoS: 1}}})
		_, noGroup := s.api.DeclareQueue(t.Context(), view.NewQueue{Name: "g", Stream: "s"})
		got, _ := s.api.Stream(t.Context(), "s")
		if open := stream.Finish; (err == nil && ack[0] == 1) != open || (noGroup == nil) != open || (got.Messages == 1) != open || got.Restoring == open {
			t.Errorf("finished %t: SUBACK %v, %v; group: %v; stream %+v", open, ack, err, noGroup, got)
		}
	}
}

func TestDryRunOfAFullRestoreAgrees(t *testing.T) {
	harness.Long(t)
	harness.Parallel(t)
	s := startShop(t, 1, 2)
	s.cli("cluster backup " + s.file)
	s.restore(0, "--dry-run")
	other := startShop(t, 1, 1)
	other.file = s.file
	s.cli("stream create orders --filter orders --max-age 7d")
	for _, flags := range []string{"--dry-run", ""} {
		if _, said := s.restore(8, flags); !strings.Contains(said, "--stream") {
			t.Errorf("with %q, the refusal does not name the flags for a part: %s", flags, said)
		}
		if _, said := other.restore(8, flags); !strings.Contains(said, "settings.shards: 2") {
			t.Errorf("with %q and other shards: %s", flags, said)
		}
	}
}
