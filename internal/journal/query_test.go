package journal

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func ids(records []Record) (out []uint64) {
	for _, r := range records {
		out = append(out, r.ID)
	}
	return out
}

func TestQueryConditions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, began := Config{Dir: t.TempDir()}, time.Now()
		j := open(t, cfg)
		for i, r := range []Record{
			{Kind: Connected, Client: "a"},
			{Kind: Subscribed, Client: "b", Topic: "x/+"},
			{Kind: Published, Client: "a", Topic: "x/1"},
			{Kind: Delivered, Client: "b", Publisher: "a", Topic: "x/1"},
			{Kind: Delivered, Client: "a", Publisher: "b", Topic: "y"},
			{Kind: Published, Tenant: "t", Client: "a", Topic: "x/1"},
			{Kind: Event, Flags: NoTenant, Reason: "node.down"},
		} {
			r.ID = uint64(i + 1)
			j.Append(&r)
			time.Sleep(time.Second)
		}
		cases := map[string]struct {
			q    Query
			want []uint64
		}{
			"everything":     {Query{}, []uint64{1, 2, 3, 4, 5, 6, 7}},
			"default tenant": {Query{Tenant: new("")}, []uint64{1, 2, 3, 4, 5}},
			"other tenant":   {Query{Tenant: new("t"), Client: "a"}, []uint64{6}},
			"client":         {Query{Tenant: new(""), Client: "a"}, []uint64{1, 3, 4, 5}},
			"publisher":      {Query{Client: "a", Role: AsPublisher, Kinds: MessageKinds}, []uint64{3, 4, 6}},
			"subscriber":     {Query{Client: "a", Role: AsSubscriber}, []uint64{1, 5}},
			"topic":          {Query{Topic: "x/1", Descending: true}, []uint64{6, 4, 3}},
			"topic filter":   {Query{Topic: "x/+"}, []uint64{2, 3, 4, 6}},
			"all topics":     {Query{Topic: "#"}, []uint64{2, 3, 4, 5, 6}},
			"time":           {Query{Since: began.Add(time.Second), Until: began.Add(3 * time.Second)}, []uint64{2, 3}},
			"far times":      {Query{Since: time.Unix(-1<<40, 0), Until: time.Unix(1<<40, 0), ID: 4}, []uint64{4}},
			"match":          {Query{Match: func(r *Record) bool { return r.Reason != "" }}, []uint64{7}},
			"unknown client": {Query{Client: "z"}, nil},
		}
		for _, files := range []string{"open", "sealed"} {
			for name, c := range cases {
				if got := ids(all(t, j, c.q)); !slices.Equal(got, c.want) {
					t.Errorf("%s in %s files: got %v, want %v", name, files, got, c.want)
				}
			}
			j.Close()
			if _, err := j.Query(t.Context(), Query{}); !errors.Is(err, ErrClosed) {
				t.Errorf("a query after Close returns %v", err)
			}
			j = open(t, cfg)
		}
		if _, err := j.Query(t.Context(), Query{Topic: "a/#/b"}); err == nil {
			t.Error("an invalid topic filter is accepted")
		}
	})
}

// Records arrive out of order and share times, and they spread over several streams and files.
func TestPagesReturnEachRecordOnceInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j, rng := open(t, Config{Dir: t.TempDir(), MaxSize: 4 << 20}), rand.New(rand.NewPCG(1, 2))
		want := map[string]int{}
		flood(j, 12, func(i int, r *Record) {
			r.Kind, r.Client, r.ID = []Kind{Connected, Published}[i%2], fmt.Sprint("c", rng.IntN(7)), uint64(i)
			r.At = time.Now().Add(-time.Duration(rng.IntN(3)) * time.Second).Truncate(100 * time.Millisecond).UnixNano()
			want[r.Client]++
			want[""]++
		})
		expired, cancel := context.WithTimeout(t.Context(), 0)
		defer cancel()
		for _, ctx := range []context.Context{t.Context(), expired} {
			for _, q := range []Query{{}, {Descending: true}, {Client: "c3"}, {Client: "c3", Descending: true}} {
				q.Limit = 37
				got, timeouts := follow(ctx, t, j, q)
				if q.Descending {
					slices.Reverse(got)
				}
				for i := 1; i < len(got); i++ {
					if !got[i-1].Cursor().before(got[i].Cursor()) {
						t.Fatalf("%+v: record %d is repeated or out of order", q, i)
					}
				}
				if len(got) != want[q.Client] || (timeouts > 0) != (ctx == expired) {
					t.Errorf("%+v: %d of %d records with %d timeouts", q, len(got), want[q.Client], timeouts)
				}
			}
		}
	})
}

func follow(ctx context.Context, t *testing.T, j *Journal, q Query) (records []Record, timeouts int) {
	t.Helper()
	for {
		p, err := j.Query(ctx, q)
		if err != nil || len(p.Records) > q.Limit || p.More && p.Next == q.After {
			t.Fatalf("%+v: %d records, next %v, error %v", q, len(p.Records), p.Next, err)
		}
		if p.TimedOut {
			timeouts++
		}
		if records, q.After = append(records, p.Records...), p.Next; !p.More {
			return records, timeouts
		}
	}
}

func TestPageIsBoundedInBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := open(t, Config{Dir: t.TempDir()})
		flood(j, 25, manyPublishers)
		p := ask(t, j, Query{Limit: 1 << 30})
		if n := len(p.Records); !p.More || n > maxPageBytes/1000 || len(all(t, j, Query{Limit: MaxLimit})) != 2500 {
			t.Errorf("the first page has %d records, more: %v", n, p.More)
		}
	})
}

func TestIndexSkipsMostChunks(t *testing.T) {
	x := newIndex(maxSegment)
	const keysPerChunk = 1000
	for i := range maxChunks * keysPerChunk {
		x.add(clientKey(fmt.Sprint("device-", i)), i/keysPerChunk)
	}
	x = x.shrink()
	if len(x) != len(newIndex(maxSegment))/4 {
		t.Errorf("the index has %d pages", len(x))
	}
	wrong := 0
	for i := range maxChunks * keysPerChunk {
		key := clientKey(fmt.Sprint("device-", i))
		chunks, own := x[pageOf(key, len(x))].chunks(key), uint64(1)<<(i/keysPerChunk)
		if chunks&own == 0 {
			t.Fatalf("key %d is not found", i)
		}
		for chunks &^= own; chunks != 0; chunks &= chunks - 1 {
			wrong++
		}
	}
	if rate := float64(wrong) / (maxChunks * keysPerChunk * (maxChunks - 1)); rate > 0.03 {
		t.Errorf("%.1f%% false positives", 100*rate)
	}
}
