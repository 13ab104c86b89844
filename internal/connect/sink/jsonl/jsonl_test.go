package jsonl

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/connect/connecttest"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

func newSink(t *testing.T, dir, keys string) *Sink {
	return New(connecttest.Load(t, "", "{from: a, to: {file: {dir: %q, %s}}}", dir, keys).To.File, "c")
}

// contents returns the files of a folder, oldest first.
func contents(t *testing.T, dir string) (names []string, text string) {
	names, _ = filepath.Glob(filepath.Join(dir, "c-*.jsonl"))
	var texts []string
	for _, name := range names {
		data, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		texts = append(texts, string(data))
	}
	return names, strings.Join(texts, "|")
}

func TestErrorClasses(t *testing.T) {
	fixed, routed := newSink(t, t.TempDir(), ""), newSink(t, t.TempDir(), "path: =topic")
	for errno, want := range map[syscall.Errno]string{
		syscall.ENOSPC: "retry retry", syscall.EIO: "retry retry", syscall.EMFILE: "retry retry",
		syscall.EACCES: "refused refused", syscall.EROFS: "refused refused",
		syscall.ENAMETOOLONG: "refused dead", syscall.ENOTDIR: "refused dead",
	} {
		err := &fs.PathError{Op: "open", Path: "x", Err: errno}
		got := connecttest.Class(fixed.classify(err)) + " " + connecttest.Class(routed.classify(err))
		if got != want {
			t.Errorf("%v: %s, want %s", errno, got, want)
		}
		if outage := sink.IsOutage(routed.classify(err)); outage != (errno == syscall.ENOSPC || errno == syscall.EIO) {
			t.Errorf("%v: outage is %t", errno, outage)
		}
	}
}

func TestMessagesChooseFolders(t *testing.T) {
	dir := t.TempDir()
	s := newSink(t, dir, "path: =payload.dir, body: =payload.n")
	_, err := connecttest.Store(t, s, `{"dir":"x","n":1}`, `{"dir":"y/z","n":2}`, `{"dir":"x","n":3}`)
	_, x := contents(t, dir+"/x")
	if _, z := contents(t, dir+"/y/z"); err != nil || x != "1\n3\n" || z != "2\n" {
		t.Errorf("x has %q, y/z has %q: %v", x, z, err)
	}
	if got, err := connecttest.Store(t, s, `{"dir":"`+strings.Repeat("x", 300)+`","n":4}`); got != "dead" {
		t.Errorf("a name that is too long: %s: %v", got, err)
	}
	for _, path := range []string{"..", "x/../y", "/x", `x\n`} {
		m := connecttest.Message(`{"dir":"` + path + `","n":5}`)
		if _, err := s.Render(rule.NewInput(m, rule.FormatJSON)); err == nil {
			t.Errorf("the path %s is accepted", path)
		}
	}
}

func TestNothingFollowsAPartialLine(t *testing.T) {
	dir := t.TempDir()
	s := newSink(t, dir, "body: =payload")
	if _, err := connecttest.Store(t, s, "1"); err != nil {
		t.Fatal(err)
	}
	names, _ := contents(t, dir)
	connecttest.Write(t, names[0], "1\n{")
	_, err := connecttest.Store(t, s, "2")
	if _, got := contents(t, dir); err != nil || got != "1\n{|2\n" {
		t.Errorf("the files have %q: %v", got, err)
	}
}

func TestProbeLeavesNothing(t *testing.T) {
	dir := t.TempDir()
	err := newSink(t, dir+"/not/yet", "").Probe(t.Context())
	if left, _ := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left %v: %v", left, err)
	}
	connecttest.Write(t, dir+"/file", "")
	if newSink(t, dir+"/file/below", "").Probe(t.Context()) == nil {
		t.Error("a directory below a file passes")
	}
}
