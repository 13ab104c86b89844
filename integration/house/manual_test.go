package house

import (
	"io/fs"
	"os"
	"strings"
	"testing"
)

const (
	maxPageWords   = 2000
	maxManualWords = 70000
)

// TestManualIsShort counts words as wc -w does. The generated pages in docs/reference have no limit.
func TestManualIsShort(t *testing.T) {
	total := 0
	for name, text := range manualPages(t) {
		words := len(strings.Fields(text))
		total += words
		if words > maxPageWords {
			t.Errorf("%s has %d words, more than %d: split it, or move mechanisms to a DESIGN.md", name, words, maxPageWords)
		}
	}
	if total > maxManualWords {
		t.Errorf("docs/*.md has %d words, more than %d", total, maxManualWords)
	}
}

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
