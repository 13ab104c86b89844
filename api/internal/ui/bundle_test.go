package ui

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestEachModuleIsInTheBundleOnce(t *testing.T) {
	all, err := bundled()
	if err != nil {
		t.Fatal(err)
	}
	entries, _ := files.ReadDir("page")
	for _, e := range entries {
		n := strings.Count(string(all), `modules["`+e.Name()+`"] = `)
		if strings.HasSuffix(e.Name(), ".js") && n != 1 {
			t.Errorf("%s is there %d times", e.Name(), n)
		}
	}
}

func TestWhatCannotBeJoinedIsNamed(t *testing.T) {
	for source, want := range map[string]string{
		`import { x } from "./a.js";`: "import cycle",
		`import { x } from "./b.js";`: "b.js",
		`export let x = 1;`:           "export let x",
	} {
		_, err := bundle(fstest.MapFS{"page/a.js": {Data: []byte(source)}}, "a.js")
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", source, err)
		}
	}
}
