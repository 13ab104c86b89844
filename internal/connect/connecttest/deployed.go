package connecttest

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
)

// Deployed loads a file of deploy/connect, in which each old text of the pairs is replaced by the new one.
func Deployed(t testing.TB, name string, pairs ...string) []*config.Connector {
	t.Helper()
	path := filepath.Join("deploy", "connect", name+".yaml")
	text, err := os.ReadFile(path)
	for up := 0; err != nil && up < 5; up++ { // a test runs in the folder of its package
		path = filepath.Join("..", path)
		text, err = os.ReadFile(path)
	}
	if err != nil {
		t.Fatal(err)
	}
	for pair := range slices.Chunk(pairs, 2) {
		if !strings.Contains(string(text), pair[0]) {
			t.Fatalf("%s has no %s", path, pair[0])
		}
	}
	all, err := Loader(t, "", strings.NewReplacer(pairs...).Replace(string(text))).Load()
	if err != nil {
		t.Fatal(err)
	}
	return all.Connectors
}
