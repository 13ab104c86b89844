package house

import (
	"io/fs"
	"os"
	"strings"
	"testing"
)

func TestReadmeLinksEveryPage(t *testing.T) {
	readme, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	for name := range manualPages(t) {
		if !strings.Contains(string(readme), "]("+name+")") {
			t.Errorf("README.md has no link to %s", name)
		}
	}
}

func manualPages(t *testing.T) map[string]string {
	t.Helper()
	root := os.DirFS("../..")
	names, err := fs.Glob(root, "docs/*.md")
	if err != nil || len(names) == 0 {
		t.Fatalf("found no pages: %v", err)
	}
	pages := map[string]string{}
	for _, name := range names {
		text, err := fs.ReadFile(root, name)
		if err != nil {
			t.Fatal(err)
		}
		pages[name] = string(text)
	}
	return pages
}
