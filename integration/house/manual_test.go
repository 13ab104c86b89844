package house

import (
	"io/fs"
	"os"
	"slices"
	"testing"
)

func TestIndexLinksEveryPage(t *testing.T) {
	root := os.DirFS("../..")
	for index, pattern := range map[string]string{"docs/README.md": "docs/*.md", "docs/guide/overview.md": "docs/guide/*.md"} {
		text, err := fs.ReadFile(root, index)
		if err != nil {
			t.Fatal(err)
		}
		pages, err := fs.Glob(root, pattern)
		if err != nil {
			t.Fatal(err)
		}
		linked := append(linkTargets(index, string(text)), index)
		for _, page := range pages {
			if !slices.Contains(linked, page) {
				t.Errorf("%s has no link to %s", index, page)
			}
		}
	}
}
