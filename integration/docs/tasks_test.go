package docs

import (
	"strings"
	"testing"
)

// startNode starts one node with the defaults, for pages that assume a running cluster.
const startNode = `
flotilla start 2>node.log &
flotilla cluster health --wait 60s
`

// standInMake replaces the make targets of the README: the binary is built already, and the cluster runs in
// the background instead of in another terminal.
const standInMake = `
make() {
  [ -d bin ] || { mkdir bin; ln -s "$(command -v flotilla)" bin/flotilla; }
  grep -q "^$1:" "$REPO/Makefile"
  case $1 in run|dev) kill $(jobs -p) 2>/dev/null || true; wait ;; esac
  case $1 in
    run) flotilla start 2>node.log & flotilla cluster health --wait 60s ;;
    dev) flotilla dev --nodes 3 >dev.log 2>&1 & ;;
  esac
}
`

// TestTaskPages runs the shell blocks of the README and of the task pages for operators.
func TestTaskPages(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		page
		prints []string // whole lines
	}{
		{page{path: "README.md", prelude: standInMake}, []string{"hello"}},
		{page{path: "docs/troubleshooting.md", prelude: startNode}, nil},
		{page{path: "docs/admin-api.md", prelude: startNode, tools: []string{"curl", "openssl"}}, []string{"401"}},
		{page{path: "docs/backends.md", prelude: startNode, tools: []string{"curl"}},
			[]string{"update-now", "session/dev-7 purged: 1 dropped, 0 remaining"}},
		{page{path: "docs/commands.md", prelude: startNode, tools: []string{"curl"}},
			[]string{"START", "UPDATE v2", "command/charger-8/start-42 undelivered (cancelled)", "commands: 1 queued, 0 repeated, 0 failed"}},
		{page{path: "docs/monitoring.md", prelude: startNode, tools: []string{"curl"}}, []string{"flotilla_ready 1"}},
		{page{path: "docs/history.md", prelude: startNode, tools: []string{"curl"}}, nil},
		{page{path: "docs/configuration.md", prelude: startNode}, nil},
		{page{path: "docs/psk.md"}, []string{"4.2", "keys: 2 added, 0 replaced, 0 kept"}},
		{page{path: "docs/listeners.md", tools: []string{"openssl"}}, []string{"52.52,13.40"}},
		{page{path: "docs/scale.md", prelude: startNode}, []string{"group/3 split", "the cluster has 12 shards"}},
	} {
		t.Run(tc.path, func(t *testing.T) {
			t.Parallel()
			out := "\n" + tc.run(t)
			for _, line := range tc.prints {
				if !strings.Contains(out, "\n"+line+"\n") {
					t.Errorf("the page did not print %q", line)
				}
			}
		})
	}
}
