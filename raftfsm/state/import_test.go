package state_test

import (
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func importRig(t *testing.T, set command.ShardSettings) *rig {
	r := newRig(t, state.Options{})
	set.BroadcastThreshold = 1
	r.one(command.OK, configureCmd(set))
	return r
}

// imports applies an import, and checks that its effect is stored and accounted for.
func (r *rig) imports(want command.ResultCode, c command.Import) {
	r.t.Helper()
	r.one(want, command.AppendImport(nil, &c))
	digest := r.s.ContentDigest()
	r.writeBack()
	if r.restart(); r.s.ContentDigest() != digest || r.s.Ledger().Unaccounted() != 0 {
		r.t.Fatalf("after a restart the digest is %x, want %x; ledger %+v", r.s.ContentDigest(), digest, r.s.Ledger())
	}
}

func (r *rig) wantImported(ref command.SessionRef, want ...string) {
	r.t.Helper()
	if got := shows(r.fetch(ref)); !slices.Equal(got, want) {
		r.t.Fatalf("the queue is %q, want %q", got, want)
	}
}

func sessionImport(first uint32, payloads ...string) command.Import {
	c := command.Import{Key: key("a"), Source: 1, Entry: 70, Mode: command.ImportStore, ExpiryS: 100, Subs: filters(1, "t"), Continues: first > 1}
	for i, p := range payloads {
		c.Messages = append(c.Messages, command.ImportedMessage{Number: first + uint32(i), Message: msg("t", p, 2), State: command.ImportedQueued})
	}
	return c
}

func retainedImport(source uint64) command.Import {
	return command.Import{
		Key: key("t"), Retained: true, Source: source, Mode: command.ImportStore,
		Messages: []command.ImportedMessage{{Message: msg("t", "old", 1, retain), State: command.ImportedQueued}},
	}
}

func TestImportedRetainedMessageIsStoredOnceAndNotDelivered(t *testing.T) {
	r := importRig(t, command.ShardSettings{})
	a := r.connect("a")
	r.one(command.OK, sub(a, filters(1, "t")...))
	dry := retainedImport(3)
	dry.Mode = command.ImportDryRun
	r.imports(command.OK, dry)
	r.imports(command.OK, retainedImport(1))
	r.imports(command.Occupied, retainedImport(2))
	r.imports(command.Occupied, dry)
	r.wantImported(a)
	r.one(command.OK, command.AppendPublish(nil, &command.Publish{Message: msg("t", "", 1, retain), Flags: command.ToRetained}))
	r.imports(command.Duplicate, retainedImport(1))
	r.imports(command.Duplicate, retainedImport(2))
	r.imports(command.OK, retainedImport(3))
}

func TestImportContinuesAfterItsClientHasConnected(t *testing.T) {
	r := importRig(t, command.ShardSettings{InboxMaxMessages: 3, InboxOverflow: command.OverflowDropOldest})
	first, rest := sessionImport(1, "1"), sessionImport(2, "2", "3")
	first.More = true
	r.imports(command.Invalid, rest)
	r.imports(command.OK, first)
	r.one(command.OK, pub("t", "live", 1))
	r.imports(command.Full, rest)
	a := r.connect("a")
	r.wantImported(a, "1 t=1 q2", "2 t=live q1", "3 t=2 q2")
	r.one(command.OK, ack(a, 3, 1, 2, 3))
	other := rest
	other.Source++
	r.imports(command.Occupied, other)
	r.imports(command.OK, first)
	r.imports(command.OK, rest)
	r.imports(command.Duplicate, rest)
	r.wantImported(a, "4 t=3 q2")
	r.one(command.OK, command.AppendEndSession(nil, &command.EndSession{Key: key("a")}))
	r.imports(command.Duplicate, first)
}

func TestImportedSessionBelongsToItsUserOrToTheFirst(t *testing.T) {
	as := func(name string) []byte {
		return conn("a", func(c *command.Connect) { c.Username, c.SameUser = name, true })
	}
	for _, tc := range []struct{ imported, first string }{{"u", "u"}, {"", "u"}, {"", ""}} {
		r, c := importRig(t, command.ShardSettings{}), sessionImport(1)
		c.Username, c.More = tc.imported, true
		if r.imports(command.OK, c); tc.imported != "" {
			r.one(command.WrongUser, as("v"))
		}
		if !r.one(command.OK, as(tc.first)).Present {
			t.Errorf("%+v: the session is not present", tc)
		}
		r.one(command.WrongUser, as("v"))
	}
}

func TestImportKeepsExchangesInFlight(t *testing.T) {
	r, c := importRig(t, command.ShardSettings{}), sessionImport(1, "in", "received", "sent", "queued")
	for i, s := range []command.ImportedState{command.ImportedInbound, command.ImportedReceived, command.ImportedSent} {
		c.Messages[i].State, c.Messages[i].PacketID = s, uint16(60000+i)
	}
	r.imports(command.OK, c)
	r.wantImported(r.connect("a"), "1 received", "2 t=sent q2 dup", "3 t=queued q2")
	res := r.one(command.OK, conn("a"))
	if !slices.Equal(res.PacketIDs, []uint64{1<<16 | 60001, 2<<16 | 60002}) || !slices.Equal(res.AwaitingRelease, []uint16{60000}) {
		t.Fatalf("the second connection gets %+v", res)
	}
	r.one(command.OK, ack(command.SessionRef{SessionKey: key("a"), Epoch: res.Epoch}, 3, 1, 2, 3))
	if ids := r.one(command.OK, conn("a")).PacketIDs; len(ids) != 0 {
		t.Errorf("an empty queue keeps the packet IDs %v", ids)
	}
}

func TestReceiptsAreBoundedAndEndWithTheirTenant(t *testing.T) {
	r, c := importRig(t, command.ShardSettings{}), retainedImport(1)
	empty := r.s.ContentDigest()
	c.Key.Tenant = "acme"
	r.imports(command.OK, c)
	large := command.Import{Key: c.Key, Retained: true, Source: 2, Mode: command.ImportCheck}
	var cmds [][]byte
	for ; large.Entry < command.MaxImportEntries; large.Entry += 64 {
		cmds = append(cmds, command.AppendImport(nil, &large))
	}
	r.do(cmds...)
	r.one(command.Invalid, command.AppendImport(nil, &large))
	r.one(command.Duplicate, cmds[0])
	c.Mode = command.ImportDryRun
	r.one(command.Occupied, command.AppendImport(nil, &c))
	r.one(command.OK, command.AppendDropTenant(nil, &command.DropTenant{ID: "acme"}))
	if r.s.ContentDigest() != empty {
		t.Error("the deleted tenant has left something")
	}
}

func inboundImport(t *testing.T) (*rig, command.Import) {
	c := sessionImport(1, "old")
	c.Username, c.Messages[0].State, c.Messages[0].PacketID = "u", command.ImportedInbound, 7
	return importRig(t, command.ShardSettings{}), c
}

func TestImportedPublishIsNotOvertaken(t *testing.T) {
	r, c := inboundImport(t)
	c.Messages[0].Fingerprint = 5
	r.imports(command.OK, c)
	a := r.connect("a")
	r.one(command.Duplicate, command.AppendReceive(nil, &command.Receive{Ref: a, PacketID: 7, Fingerprint: 5, Message: msg("t", "old", 2)}))
	r.receiveQoS2(command.OK, a, 8, "new")
	r.one(command.OK, command.AppendRelease(nil, &command.Release{Ref: a, PacketID: 7}))
	r.wantOriginated("[old new]")
}

// An operator raises a limit to continue an import, so the subscribers may still be missing.
func TestImportedPublishOutlastsAChangeOfSettings(t *testing.T) {
	r, c := inboundImport(t)
	r.imports(command.OK, c)
	r.upgrade()
	r.wantOriginated("[]")
	r.one(command.OK, command.AppendEndSession(nil, &command.EndSession{Key: key("a")}))
	r.wantOriginated("[old]")
}

func TestTenantWithOnlyReceiptsIsListedForDeletion(t *testing.T) {
	r, c := importRig(t, command.ShardSettings{}), sessionImport(1)
	c.Key.Tenant = "acme"
	r.imports(command.OK, c)
	r.one(command.OK, command.AppendEndSession(nil, &command.EndSession{Key: c.Key}))
	if got := r.s.Tenants(); !slices.Equal(got, []string{"acme"}) {
		t.Errorf("the tenants are %q", got)
	}
}
