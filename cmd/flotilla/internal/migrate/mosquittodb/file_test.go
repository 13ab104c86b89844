package mosquittodb

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

func samples(tb testing.TB) map[string][]byte {
	files := map[string][]byte{}
	for _, version := range []string{"1.6.9", "2.0.11", "2.1.2"} {
		var err error
		if files[version], err = os.ReadFile("testdata/" + version + ".db"); err != nil {
			tb.Fatal(err)
		}
	}
	return files
}

func open(b []byte) (*File, error) {
	return Open(context.Background(), bytes.NewReader(b), int64(len(b)))
}

// entriesOf imports a file into a cluster that accepts everything, and checks that the summary omits nothing.
func entriesOf(t *testing.T, b []byte) (entries []view.ImportEntry) {
	f, err := open(b)
	if err != nil {
		t.Fatal(err)
	}
	sum, err := f.Import(t.Context(), Options{
		SkipPrefixes: []string{"local."}, Now: func() time.Time { return time.Unix(2e9, 0) }, Progress: func(int) {}, Note: func(NoteKind, string) {},
		Send: func(_ context.Context, in view.Import) (view.Imported, error) {
			entries = append(entries, in.Entries...)
			return view.Imported{Results: slices.Repeat([]view.ImportResult{{Outcome: view.ImportCreated}}, len(in.Entries))}, nil
		},
	})
	items := f.Entries()
	for _, s := range f.sessions {
		items += len(s.subs) + len(s.queue)
	}
	for _, c := range []Counts{sum.Sessions, sum.Subscriptions, sum.Queued, sum.Retained} {
		items -= c.Imported + c.Expired + c.Skipped + c.Refused
	}
	if err != nil || items != 0 {
		t.Fatalf("%d items are missing from %+v: %v", items, sum, err)
	}
	return entries
}

func TestFilesOfRealMosquittos(t *testing.T) {
	const all = `busy of "bob", 0 years: [busy q2 0] busy=/received/40001 busy=sent/sent/40003 busy=sent/sent/40004 busy=queued//0
meter of "ann", 36 years: [/a//+ q1 0 cmd/# q2 300] cmd/mode=eco//0 /a//b=` + "\x00\xff" + `//0 job=shared//0
nameless-1 of "", 0 years: [$SYS/broker/version q1 0]
nameless-2 of "", 0 years: []
retained /a//b from source
retained cmd/mode from source
source of "bob", 0 years: [] cmd/late=unreleased/inbound/77`
	for version, b := range samples(t) {
		var lines []string
		for _, e := range entriesOf(t, b) {
			lines = append(lines, describe(e))
		}
		want := all
		if version == "1.6.9" {
			want = strings.NewReplacer("ann", "", "bob", "").Replace(want)
		}
		if slices.Sort(lines); strings.Join(lines, "\n") != want {
			t.Errorf("%s has\n%s\nwant\n%s", version, strings.Join(lines, "\n"), want)
		}
	}
}

func describe(e view.ImportEntry) string {
	s := e.Session
	if s == nil {
		return "retained " + e.Retained.Topic + " from " + e.Retained.Publisher
	}
	var subs []string
	for _, u := range s.Subscriptions {
		subs = append(subs, fmt.Sprintf("%s q%d %d", u.Filter, u.QoS, u.SubscriptionID))
	}
	slices.Sort(subs)
	line := fmt.Sprintf("%s of %q, %d years: %v", s.ClientID, s.Username, s.RemainingS/(365*24*3600), subs)
	for _, m := range s.Messages {
		line += fmt.Sprintf(" %s=%s/%s/%d", m.Topic, m.Payload, m.State, m.PacketID)
	}
	return line
}

// A cut goes unnoticed only if the rest is a possible file: one without messages, or with all retained topics.
func TestTruncationIsDetected(t *testing.T) {
	for version, b := range samples(t) {
		for size := range len(b) + 1 {
			f, err := open(b[:size])
			switch {
			case size == len(b) && (err != nil || f.Gap != "" || f.Unreferenced > 0 || !f.AtShutdown):
				t.Errorf("%s: the whole file gives %+v, %v", version, f, err)
			case err != nil && !errors.Is(err, ErrTruncated):
				t.Errorf("%s at %d: %v", version, size, err)
			case err == nil && f.Gap == "" && f.Entries()+f.Unreferenced > 0 && len(entriesOf(t, b[:size])) < len(entriesOf(t, b)):
				t.Errorf("%s: the cut at %d is not detected", version, size)
			}
		}
	}
}

// rewrite changes the records of one type.
func rewrite(b []byte, kind uint32, change func(body []byte) []byte) []byte {
	out := slices.Clone(b[:len(magic)+8])
	for b = b[len(out):]; len(b) > 0; {
		end := 8 + binary.BigEndian.Uint32(b[4:])
		body := slices.Clone(b[8:end])
		if binary.BigEndian.Uint32(b) == kind {
			body = change(body)
		}
		out, b = append(binary.BigEndian.AppendUint32(append(out, b[:4]...), uint32(len(body))), body...), b[end:]
	}
	return out
}

func TestLayoutsOfOtherProcessors(t *testing.T) {
	b := samples(t)["2.1.2"]
	unpadded := rewrite(rewrite(b, recordHeader, func(r []byte) []byte { return r[:12] }), recordSession, func(r []byte) []byte { return slices.Delete(r, 20, 24) })
	bigEndian := rewrite(b, recordSession, func(r []byte) []byte { slices.Reverse(r[:8]); return r })
	bigEndian = rewrite(bigEndian, recordMessage, func(r []byte) []byte { slices.Reverse(r[8:16]); return r })
	for name, other := range map[string][]byte{"unpadded": unpadded, "big endian": bigEndian} {
		if !reflect.DeepEqual(entriesOf(t, other), entriesOf(t, b)) {
			t.Errorf("the %s file has other entries", name)
		}
	}
}

func TestInvalidFilesAreRefused(t *testing.T) {
	b := samples(t)["2.1.2"]
	for want, file := range map[string][]byte{
		"not a mosquitto.db": []byte("listener 1883\n"),
		"SQLite":             []byte("SQLite format 3\x00"),
		"format 4":           []byte(magic + "\x00\x00\x00\x00\x00\x00\x00\x04"),
		"record of type 0":   append(slices.Clone(b), make([]byte, 512)...),
		"not valid UTF-8":    bytes.ReplaceAll(b, []byte("cmd/mode"), []byte("cmd/mod\xff")),
		"an earlier session": bytes.ReplaceAll(b, []byte("nameless-2"), []byte("nameless-1")),
		"QoS above 2":        rewrite(b, recordSubscription, func(r []byte) []byte { r[8] = 3; return r }),
		"more bytes":         rewrite(b, recordRetained, func(r []byte) []byte { return append(r, 0) }),
		"fewer bytes":        rewrite(b, recordMessage, func(r []byte) []byte { r[16] = 0xff; return r }),
	} {
		if _, err := open(file); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// FuzzOpen checks that a file is either refused with a reason, or can be imported to its end.
func FuzzOpen(f *testing.F) {
	for _, b := range samples(f) {
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if _, err := open(b); !errors.Is(err, ErrForeign) && !errors.Is(err, ErrTruncated) && !errors.Is(err, ErrDamaged) {
			entriesOf(t, b)
		}
	})
}

func record(kind uint32, body []byte) []byte {
	return append(binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(nil, kind), uint32(len(body))), body...)
}

// repeatedTail is a file whose last record repeats without end.
type repeatedTail struct{ head, last []byte }

func (r repeatedTail) ReadAt(b []byte, offset int64) (n int, _ error) {
	if offset < int64(len(r.head)) {
		n = copy(b, r.head[offset:])
	}
	for n < len(b) {
		n += copy(b[n:], r.last[(int(offset)+n-len(r.head))%len(r.last):])
	}
	return n, nil
}

func TestTooManyEntriesAreRefused(t *testing.T) {
	if testing.Short() {
		t.Skip("reads 16 million records")
	}
	r := repeatedTail{samples(t)["2.1.2"], record(recordRetained, make([]byte, 8))}
	f, err := open(r.head)
	if err != nil {
		t.Fatal(err)
	}
	_, err = Open(t.Context(), r, int64(len(r.head)+(maxEntries+1-f.Entries())*len(r.last)))
	if err == nil || !strings.Contains(err.Error(), fmt.Sprintf("it has %d sessions and retained messages", maxEntries+1)) {
		t.Errorf("got %v, want a refusal of the one entry too many", err)
	}
}

// A file can still have the earlier value of a retained topic. That is a gap only if the topic has no value now.
func TestReplacedRetainedMessageIsNoGap(t *testing.T) {
	b := samples(t)["2.1.2"]
	var earlier []byte
	rewrite(b, recordMessage, func(r []byte) []byte {
		if bytes.Contains(r, []byte("cmd/mode")) {
			earlier = record(recordMessage, append([]byte("other ID"), r[8:]...))
		}
		return r
	})
	for topic, gap := range map[string]bool{"cmd/mode": false, "cmd/lost": true} {
		f, err := open(slices.Concat(b, bytes.ReplaceAll(earlier, []byte("cmd/mode"), []byte(topic))))
		if err != nil {
			t.Fatal(err)
		}
		if (f.Gap != "") != gap {
			t.Errorf("with an earlier value of %s, the gap is %q", topic, f.Gap)
		}
	}
}

func TestFileThatChangesAfterOpenStopsTheImport(t *testing.T) {
	b := samples(t)["2.1.2"]
	f, err := open(b)
	if err != nil {
		t.Fatal(err)
	}
	copy(b, rewrite(b, recordMessage, func(r []byte) []byte { r[16] = 0xff; return r }))
	_, err = f.Import(t.Context(), Options{
		Now: func() time.Time { return time.Unix(2e9, 0) }, Progress: func(int) {}, Note: func(NoteKind, string) {},
		Send: func(_ context.Context, in view.Import) (view.Imported, error) {
			return view.Imported{Results: slices.Repeat([]view.ImportResult{{Outcome: view.ImportCreated}}, len(in.Entries))}, nil
		},
	})
	if !errors.Is(err, ErrDamaged) {
		t.Errorf("got %v, want %v", err, ErrDamaged)
	}
}
