package state_test

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"maps"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// pinnedObserver describes a shard after one entry, with a text for each aspect.
type pinnedObserver struct {
	texts     map[string][]byte
	fates     map[string][]byte // by queue, because the order between queues is not defined
	watching  bool
	unwatched []state.Fate
	activity  uint64
}

var pinnedFields = map[reflect.Type][]reflect.StructField{}

// appendCanonical appends the text of a value. It ignores the order of fields, and those that are zero or empty.
func appendCanonical(b []byte, v reflect.Value) []byte {
	switch k := v.Kind(); {
	case !v.IsValid() || k == reflect.Func || v.IsZero():
		return b
	case v.Type() == reflect.TypeFor[state.MemberWindow](): // it only decides when a gateway sends acknowledgements
		return b
	case v.CanUint():
		return strconv.AppendUint(b, v.Uint(), 10)
	case v.CanInt():
		return strconv.AppendInt(b, v.Int(), 10)
	case k == reflect.String:
		return append(b, v.String()...)
	case k == reflect.Pointer || k == reflect.Interface:
		return appendCanonical(append(b, '&'), v.Elem())
	case k == reflect.Struct:
		return appendCanonicalFields(b, v)
	case k == reflect.Map && v.Len() == 0, k == reflect.Slice && v.Len() == 0:
		return b
	case k == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		return strconv.AppendQuoteToASCII(b, string(v.Bytes()))
	case k == reflect.Slice:
		b = append(b, '[')
		for i := range v.Len() {
			b = append(appendCanonical(b, v.Index(i)), ',')
		}
		return append(b, ']')
	}
	return fmt.Append(b, v)
}

func appendCanonicalFields(b []byte, v reflect.Value) []byte {
	fields, ok := pinnedFields[v.Type()]
	if !ok {
		fields = slices.DeleteFunc(reflect.VisibleFields(v.Type()), func(f reflect.StructField) bool { return f.Anonymous || !f.IsExported() })
		slices.SortFunc(fields, func(a, b reflect.StructField) int { return strings.Compare(a.Name, b.Name) })
		pinnedFields[v.Type()] = fields
	}
	b = append(b, '{')
	for i := range fields {
		f, start := &fields[i], len(b)
		b = append(append(append(b, ' '), f.Name...), ':')
		named := len(b)
		if b = appendCanonical(b, v.FieldByIndex(f.Index)); len(b) == named {
			b = b[:start]
		}
	}
	return append(b, '}')
}

// inAnyOrder returns the sorted texts of a list whose order is not defined.
func inAnyOrder[T any](list []T) (texts []string) {
	for _, v := range list {
		texts = append(texts, string(appendCanonical(nil, reflect.ValueOf(v))))
	}
	slices.Sort(texts)
	return texts
}

// line returns a function that adds a line to an aspect, so that it can take all results of a call.
func (o *pinnedObserver) line(aspect string) func(...any) {
	o.texts[aspect] = append(o.texts[aspect], '\n')
	return func(values ...any) {
		b := o.texts[aspect]
		for _, v := range values {
			if _, ok := v.(error); ok {
				v = "error" // its wording may change
			}
			b = append(appendCanonical(b, reflect.ValueOf(v)), ';')
		}
		o.texts[aspect] = append(b, '\n')
	}
}

func (o *pinnedObserver) Watches(uint32) bool { return o.watching }

func (o *pinnedObserver) See(f *state.Fate) {
	if f.Kind == state.FateUnwatched {
		o.unwatched = append(o.unwatched, *f)
		return
	}
	queue := f.Key.Tenant + "/" + f.Key.ClientID
	o.fates[queue] = appendCanonical(o.fates[queue], reflect.ValueOf(f))
}

func (o *pinnedObserver) apply(t *testing.T, s *state.Shard, index int, entry []byte) {
	o.watching, o.unwatched = index/25%3 != 2, nil
	o.fates = map[string][]byte{}
	results, fx, err := s.Apply(uint64(index), entry)
	if err != nil {
		t.Fatalf("entry %d: %v", index, err)
	}
	fx.Index -= uint64(index) // equal hashes compress well
	o.line("results")(results)
	o.line("effects")(fx)
	o.line("digest")(s.Digest())
	witness := o.line("witness")
	for _, queue := range slices.Sorted(maps.Keys(o.fates)) {
		witness(string(o.fates[queue]))
	}
	o.line("unwatched")(inAnyOrder(o.unwatched))
	o.line("NextDue")(s.NextDue())
}

func (o *pinnedObserver) readStore(st state.Store, show bool) {
	var sum uint32
	err := st.Iterate(nil, nil, func(k, v []byte) bool {
		sum = crc32.Update(crc32.Update(sum, crc32.IEEETable, k)+1, crc32.IEEETable, v) + 1
		if show {
			fmt.Printf("record %q = %.2000q\n", k, v)
		}
		return true
	})
	o.line("store")(sum, err)
}

func (o *pinnedObserver) read(s *state.Shard) {
	stats := s.Stats()
	stats.HotBytes, stats.HotMessages, stats.DirtyBytes = 0, 0, 0 // estimates of memory
	o.line("Stats")(stats, s.Sleeping(), s.FullestShare(), inAnyOrder(s.Owners()))
	o.line("Ledger")(s.Ledger())
	o.line("Facts")(s.Facts())
	o.line("Filling")(s.Filling(1000))
	o.line("FullFilters")(inAnyOrder(s.FullFilters(1000)))
	o.line("Routes")(s.Routes())
	o.line("Storages")(inAnyOrder(slices.Collect(s.Storages(300))))
	o.line("QueueEnds")(inAnyOrder(s.QueueEnds("n1")))
	o.line("status")(s.Split(), s.Blank(), s.Clock(), s.ClockStopped(), s.ContentDigest(), s.OriginLow(), inAnyOrder(s.LaneNodes()))
	o.line("status")(s.Restoring())
	samples, next := s.Activity(o.activity)
	o.line("Activity")(samples, next)
	o.activity = next
	backlogs := slices.Collect(s.Backlogs())
	for i := range backlogs {
		backlogs[i].Lossy = false // it is newer than the recordings, and follows from the options that they have
	}
	o.line("Backlogs")(inAnyOrder(backlogs))
	head, origin := o.line("QueueHead"), o.line("Origins")
	for number := range s.Facts().LastSID + 1 {
		head(s.QueueHead(number, 0))
	}
	for _, m := range s.Origins(0, 30) {
		if origin(m); m.Command != nil {
			origin(m.Command(nil, command.OriginKey{}))
		}
	}
	o.readTenants(s)
	o.readSessions(s)
	o.readQueues(s)
}

func (o *pinnedObserver) readTenants(s *state.Shard) {
	for _, tenant := range []string{"", "t2"} {
		refs, wills := s.OfUser(tenant, "u", 1000)
		o.line("Usage")(s.Usage(tenant), inAnyOrder(refs), wills)
		o.line("Retained")(s.Retained(state.RetainedQuery{Tenant: tenant, Filter: "#", Limit: 100}))
		for topic := range bytes.FieldsSeq([]byte("a/b c job/1 $delayed/1/c")) {
			_, refuses := s.Refuses(tenant, topic, "c0")
			o.line("Refuses")(refuses)
			o.line("Matching")(s.Matching(tenant, topic, 100), s.Away(tenant, topic))
			o.line("Matching")(s.CountMatches(tenant, topic))
		}
	}
}

func (o *pinnedObserver) readSessions(s *state.Shard) {
	info, fetch, peek, purge := o.line("Sessions"), o.line("Fetch"), o.line("Peek"), o.line("PlanPurge")
	floor := o.line("Floor") // Floor and ClaimTo depend on what is in memory
	list, _ := s.Sessions(command.SessionKey{}, 1000)
	for _, in := range list {
		ref := command.SessionRef{SessionKey: in.Key, Epoch: in.Epoch}
		info(in, s.IsFull(in.Key), s.Over(ref), s.Replays(in.Key))
		info(s.Session(in.Key))
		info(s.Subscriptions(in.Key))
		info(s.WillsInFlight(in.Key, s.LastOrigin()))
		page, err := s.Fetch(ref, in.SentTo, 3, 1<<20)
		floor(page.Floor, page.ClaimTo)
		page.Floor, page.ClaimTo = 0, 0
		fetch(page, err)
		purge(s.PlanPurge(state.PurgeQuery{Ref: ref}, func(d *state.Delivery, sent bool) { purge(d.Seq, sent) }))
		page, err = s.Peek(ref, 0, 12, 1<<20)
		floor(page.Floor, page.ClaimTo)
		page.Floor, page.ClaimTo = 0, 0
		peek(page, err)
		for _, d := range page.Deliveries {
			if d.Msg.Body.Size > 0 {
				data, err := s.BodyPart(d.Msg.Body.ID, uint32(d.Msg.Body.Size/command.PartSize))
				peek(data, err)
			}
		}
	}
}

func (o *pinnedObserver) readQueues(s *state.Shard) {
	share, queue, stream, read := o.line("Shares"), o.line("ReadQueue"), o.line("Streams"), o.line("ReadStream")
	small := o.line("SmallPages") // their length depends on what is in memory
	for _, v := range s.Shares("", 1000) {
		share(v, s.IsFull(command.SessionKey{Tenant: v.Tenant, ClientID: v.Filter}))
		queue(s.ReadQueue(state.QueueRef{Tenant: v.Tenant, Key: v.Filter}, 0, 8, 1<<20))
		queue(s.ReadQueue(state.QueueRef{Tenant: v.Tenant, Key: v.Filter, Dead: true}, 0, 8, 1<<20))
	}
	for _, v := range s.Streams(state.StreamRef{}, math.MaxInt) {
		stream(v)
		stream(s.Stream(v.StreamRef))
		at, err := s.SeekStream(v.StreamRef, s.Clock()-5000)
		read(at, err)
		read(s.ReadStream(v.StreamRef, at, 4, 1<<20))
		read(s.ReadStream(v.StreamRef, state.StreamPosition{Offset: 1}, 4, 1<<20))
		small(s.ReadStream(v.StreamRef, at, 4, 100))
	}
}
