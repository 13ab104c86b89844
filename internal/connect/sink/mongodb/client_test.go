package mongodb

import (
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
)

func TestConnectionStrings(t *testing.T) {
	for url, want := range map[string]string{
		"h/?w=majority&journal=true": "<nil>", "h/?w=1": "always writes", "h/?w=0": "always writes",
		"h/?journal=false": "always writes", "u:%zz@h": "percent-encode",
	} {
		_, err := New(&config.MongoDB{URL: "mongodb://" + url})
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "zz") {
			t.Errorf("%s: got %s, want %s", url, got, want)
		}
	}
}
