package outbox

import (
	"bytes"
	"os"
	"testing"

	"pgregory.net/rapid"
)

// slowSocket accepts at most limit bytes per write, and then times out.
type slowSocket struct {
	got            []byte
	limit, largest int
}

func (s *slowSocket) Write(p []byte) (int, error) {
	n := min(len(p), s.limit)
	if s.got, s.largest = append(s.got, p[:n]...), max(s.largest, len(p)); n < len(p) {
		return n, os.ErrDeadlineExceeded
	}
	return n, nil
}

func (*slowSocket) BetweenWrites()   {}
func (*slowSocket) Retry(error) bool { return true }

func TestOutboxKeepsOrder(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		var o Outbox
		var want []byte
		s := &slowSocket{limit: rapid.SampledFrom([]int{700, PieceBytes}).Draw(rt, "limit")}
		write := func() {
			b := o.Take()
			if err := b.Write(s, s); err != nil {
				rt.Fatal(err)
			}
			o.Written()
		}
		for i := range rapid.IntRange(1, 60).Draw(rt, "n") {
			size := rapid.SampledFrom([]int{1, 10, 500, 3000, 9000, 20000, 70000}).Draw(rt, "size")
			// The period divides neither write size, so a wrong offset changes the bytes.
			p := bytes.Repeat([]byte{byte(i), 0xfe, 0xff}, size/3+1)[:size]
			want = append(want, p...)
			switch rapid.IntRange(0, 2).Draw(rt, "how") {
			case 0:
				o.Add(p)
			case 1:
				o.Commit(append(o.Grow(size), p...))
			default:
				o.Add(p[:1])
				o.AddContent(bytes.NewReader(p[1:]), size-1)
			}
			if o.Len() != len(want)-len(s.got) {
				rt.Fatalf("counts %d, holds %d", o.Len(), len(want)-len(s.got))
			}
			if rapid.Bool().Draw(rt, "write") {
				write()
			}
		}
		for o.Waiting() > 0 {
			write()
		}
		if !bytes.Equal(want, s.got) || o.Len() != 0 || o.InMemory() != 0 || s.largest > PieceBytes {
			rt.Fatalf("wrote %d bytes, want %d; %d left; largest write %d", len(s.got), len(want), o.Len(), s.largest)
		}
	})
}

func TestDiscardKeepsWhatIsTaken(t *testing.T) {
	var o Outbox
	o.Add([]byte("abc"))
	b := o.Take()
	o.Add([]byte("def"))
	o.Add(make([]byte, RefBytes))
	o.Discard()
	if o.Waiting() != 0 || o.Len() != 3 || string(b.one.b) != "abc" {
		t.Errorf("%d waiting, %d bytes, taken %q", o.Waiting(), o.Len(), b.one.b)
	}
	if n := o.Written(); n != 3 || o.Len() != 0 {
		t.Errorf("%d bytes written, %d left", n, o.Len())
	}
}

func TestSpooledPayloadsUseNoMemory(t *testing.T) {
	var o Outbox
	o.Add([]byte("header "))
	o.AddContent(bytes.NewReader([]byte("payload")), 7)
	o.Add([]byte("another "))
	o.AddContent(bytes.NewReader([]byte("one")), 3)
	o.Add([]byte("end"))
	for _, want := range [][3]int{{28, 18, 3}, {14, 11, 0}, {3, 3, 0}} {
		o.Take()
		if got := [3]int{o.Len(), o.InMemory(), o.Spooled()}; got != want {
			t.Errorf("total, in memory and spooled: %v, want %v", got, want)
		}
		o.Written()
	}
}
