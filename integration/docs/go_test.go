package docs

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

var goBlock = regexp.MustCompile("(?ms)^```go\n(.*?)^```$")

// TestGoPage builds the Go blocks of docs/go.md in another module, and runs them against the node that they embed.
func TestGoPage(t *testing.T) {
	harness.Long(t)
	program := buildInOtherModule(t, goPageProgram(t))
	ctx, cancel := context.WithTimeout(t.Context(), 2*harness.Patience)
	defer cancel()
	out, err := exec.CommandContext(ctx, program, t.TempDir()).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	const want = `the lamp has no session: true
sessions: 0
/api/v1/sn/topics <nil>
/api/v1/history/drops <nil>
unknown key is refused: true
stopped server is unreachable: true
`
	if diff := cmp.Diff(want, string(out)); diff != "" {
		t.Errorf("output (-want +got):\n%s", diff)
	}
}

// goPageProgram puts each Go block of the page at its place in testdata/go-page.go.txt. It moves the node to a
// temporary directory and to free ports.
func goPageProgram(t *testing.T) string {
	page, err := os.ReadFile("../../docs/go.md")
	if err != nil {
		t.Fatal(err)
	}
	frame, err := os.ReadFile("testdata/go-page.go.txt")
	if err != nil {
		t.Fatal(err)
	}
	program := string(frame)
	replace := func(old, with string) {
		if n := strings.Count(program, old); n != 1 {
			t.Fatalf("the program contains %q %d times, want once", old, n)
		}
		program = strings.Replace(program, old, with, 1)
	}
	for i, block := range goBlock.FindAllStringSubmatch(string(page), -1) {
		replace("BLOCK_"+strconv.Itoa(i+1)+"\n", block[1])
	}
	replace(`"http://127.0.0.1:8080"`, "endpoint")
	replace(`"/var/lib/myapp/mqtt"`, `os.Args[1]; cfg.ClusterAddr, cfg.MQTTAddr = "127.0.0.1:0", "127.0.0.1:0"`)
	return program
}

// buildInOtherModule builds a main package in a module of its own. That module has the requirements of this one, so
// the build needs no network. With the flags of .ci/tests, it finds the dependencies in the build cache.
func buildInOtherModule(t *testing.T, source string) string {
	repo, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	mod, err := os.ReadFile(filepath.Join(repo, "go.mod"))
	if err != nil {
		t.Fatal(err)
	}
	sum, err := os.ReadFile(filepath.Join(repo, "go.sum"))
	if err != nil {
		t.Fatal(err)
	}
	const module = "github.com/flotilla-mqtt/flotilla"
	own := strings.Replace(string(mod), "module "+module, "module example.com/myapp", 1)
	dir := t.TempDir()
	for name, text := range map[string]string{
		"go.mod":  fmt.Sprintf("%s\nrequire %s v0.0.0\nreplace %[2]s => %q\n", own, module, repo),
		"go.sum":  string(sum),
		"main.go": source,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(t.Context(), "go", "build", "-trimpath", "-ldflags=-s -w", "-buildvcs=false", "-o", "myapp")
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "GOWORK=off", "GOPROXY=off", "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	return filepath.Join(dir, "myapp")
}
