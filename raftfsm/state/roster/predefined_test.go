package roster_test

import (
	"testing"
	"unsafe"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

func topics(tenant string, byID map[uint16]string) *command.EditTopics {
	var c command.EditTopics
	for id, topic := range byID {
		c.Topics = append(c.Topics, command.PredefinedTopic{Tenant: tenant, ID: id, Topic: topic})
	}
	return &c
}

func TestPredefinedTopicsResolveBothWays(t *testing.T) {
	r := newRig(t)
	r.apply(command.OK, topics("", map[uint16]string{
		1: "all", 2: "m/${clientid}/up", 3: "${clientid}/g/t", 4: "m/boss/up", 300: "all", 65534: "x/x/${clientid}",
	}))
	r.apply(command.OK, topics("t.1", map[uint16]string{1: "theirs"}))
	for _, c := range []struct {
		client string
		id     uint16
		topic  string // "" if the ID means nothing for the client
		lowest uint16
	}{
		{"a", 1, "all", 1}, {"", 300, "all", 1}, {"a/b", 1, "all", 1}, {"a", 2, "m/a/up", 2}, {"$a", 2, "m/$a/up", 2},
		{"boss", 4, "m/boss/up", 2}, {"a", 4, "m/boss/up", 4}, {"x", 65534, "x/x/x", 65534}, {"a", 3, "a/g/t", 3},
		{"a/b", 2, "", 0}, {"+", 2, "", 0}, {"a#", 2, "", 0}, {"", 2, "", 0}, {"$share", 3, "", 0}, {"a", 5, "", 0},
	} {
		if topic, ok := r.PredefinedTopic("", c.client, c.id); topic != c.topic || ok != (c.topic != "") {
			t.Errorf("ID %d of %q means %q, want %q", c.id, c.client, topic, c.topic)
		}
		if id, ok := r.PredefinedID("", c.client, c.topic); id != c.lowest || ok != (c.lowest != 0) {
			t.Errorf("%q of %q has the ID %d, want %d", c.topic, c.client, id, c.lowest)
		}
	}
	for _, c := range [][2]string{
		{"a", "m/b/up"}, {"a", "m/${clientid}/up"}, {"a/b", "m/a/b/up"}, {"$SYS", "$SYS/g/t"}, {"a", "theirs"}, {"a", "al"},
	} {
		if id, ok := r.PredefinedID("", c[0], c[1]); ok {
			t.Errorf("%q of %q has the ID %d", c[1], c[0], id)
		}
	}
	r.apply(command.OK, topics("", map[uint16]string{1: "", 300: "other"}))
	if id, ok := r.PredefinedID("", "a", "all"); ok || r.TopicCountOf("") != 5 {
		t.Errorf("a removed topic has the ID %d, and %d topics are left", id, r.TopicCountOf(""))
	}
	for _, reserved := range []uint16{0, 65535} {
		r.apply(command.Invalid, topics("", map[uint16]string{9: "a", reserved: "b"}))
	}
}

func TestKeysAndTopicsAreRestoredAndEndWithTheirTenant(t *testing.T) {
	r, tenant := newRig(t), command.Tenant{ID: "t.1"}
	r.apply(command.OK, &command.PutTenant{Tenant: tenant})
	r.apply(command.OK, topics("t.1", map[uint16]string{7: "a"}))
	r.apply(command.OK, topics("", map[uint16]string{7: "b"}))
	r.apply(command.OK, put(command.User{Name: "pump", PSK: &command.PSK{Key: []byte("k")}}))

	restored := newRig(t)
	restored.applyEncoded(r.RestoreCommands()...)
	topic, _ := restored.PredefinedTopic("t.1", "", 7)
	if key := restored.User("", "pump").PSK; topic != "a" || !key.Equal(r.User("", "pump").PSK) {
		t.Errorf("restored: the topic %q and the key %v", topic, key)
	}

	tenant.State = command.TenantRemoved
	r.apply(command.OK, &command.PutTenant{Tenant: tenant, Force: true})
	if r.Remains() != "t.1" {
		t.Error("nobody would delete the topics of the removed tenant")
	}
	r.apply(command.OK, &command.DropTenant{ID: "t.1"})
	if _, ok := r.PredefinedID("t.1", "", "a"); ok || r.Remains() != "" || r.TopicCountOf("") != 1 {
		t.Errorf("after the removal %q remains, and the default tenant has %d topics", r.Remains(), r.TopicCountOf(""))
	}
}

// Before it had a key, a User took 136 bytes, which the allocator rounds up to 144.
func TestAUserWithoutAKeyPaysNothingForIt(t *testing.T) {
	if size := unsafe.Sizeof(command.User{}); size > 144 {
		t.Errorf("a User has %d bytes", size)
	}
}
