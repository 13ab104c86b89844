package docs

import (
	"strings"
	"testing"
)

// TestMessagingPages runs the examples for sessions, queues and streams.
func TestMessagingPages(t *testing.T) {
	t.Parallel()
	for path, want := range map[string]string{
		"docs/clients.md": "config/dev-7 on",
		"docs/queues.md":  "jobs/mail welcome",
		"docs/streams.md": "plant/7/temperature 21.5",
	} {
		t.Run(path, func(t *testing.T) {
			t.Parallel()
			if out := (page{path: path, prelude: startNode, tools: []string{"curl", "jq"}}).run(t); !strings.Contains(out, "\n"+want+"\n") {
				t.Errorf("the page did not print %q", want)
			}
		})
	}
}
