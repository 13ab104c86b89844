package webhook

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestABadWebhookNamesItsKey(t *testing.T) {
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte(strings.Repeat("A", 32)), 0o600); err != nil {
		t.Fatal(err)
	}
	for want, w := range map[string]Config{
		"url: the URL must begin":       {SecretFile: file},
		"url: the URL must not contain": {URL: "https://u:p@a", SecretFile: file},
		"secret_file: specify a file":   {URL: "https://a"},
		"secret_file: ":                 {URL: "https://a", SecretFile: file + "2"},
		"ca: ":                          {URL: "https://a", SecretFile: file, CAFile: file},
		"events: ":                      {URL: "https://a", SecretFile: file, Events: []string{"clients"}},
	} {
		if _, err := Read(w); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
