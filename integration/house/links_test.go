package house

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

var (
	codeBlock    = regexp.MustCompile("(?ms)^ *```.*?^ *```$")
	codeSpan     = regexp.MustCompile("`[^`]*`")
	markdownLink = regexp.MustCompile(`\]\(([^):\s]+)\)`) // a target with a colon is a URL
	pageMention  = regexp.MustCompile(`\bdocs/[\w/-]+\.md(?:#[\w-]+)?`)
	headingLine  = regexp.MustCompile(`(?m)^#+ (.*)$`)
	notInAnchor  = regexp.MustCompile(`[^\pL\pN_ -]`)
)

// TestLinksResolve checks the relative links of Markdown files, and the pages and sections of the manual that Go
// code and deployment files mention.
func TestLinksResolve(t *testing.T) {
	for _, link := range brokenLinks(t, os.DirFS("../..")) {
		t.Errorf("broken link in %s", link)
	}
}

func TestBrokenLinksAreFound(t *testing.T) {
	got := brokenLinks(t, fstest.MapFS{
		"README.md":          {Data: []byte("[a](docs/a.md#qos--1-1) [b](docs/b.md) [c](https://example.com) `[d](e)`")},
		"cmd/main.go":        {Data: []byte(`"see docs/a.md or docs/c.md."`)},
		"deploy/alerts.yaml": {Data: []byte("runbook: docs/a.md#gone")},
		"docs/a.md":          {Data: []byte("# `QoS` -1\n## QoS -1\n```sh\n# code\n```\n[a](#qos--1) [b](#code) [c](../cmd)")},
	})
	want := []string{"README.md: docs/b.md", "cmd/main.go: docs/c.md", "deploy/alerts.yaml: docs/a.md#gone", "docs/a.md: docs/a.md#code"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func brokenLinks(t *testing.T, root fs.FS) (broken []string) {
	t.Helper()
	resolved := map[string]bool{}
	err := fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			if slices.Contains([]string{".git", "bin", "dist", "node_modules", "testdata"}, d.Name()) {
				return fs.SkipDir
			}
			return nil
		}
		isCode := path.Ext(name) == ".go" && !strings.HasSuffix(name, "_test.go")
		if !isCode && path.Ext(name) != ".md" && !strings.HasPrefix(name, "deploy/") && name != "Dockerfile" {
			return nil
		}
		text, err := fs.ReadFile(root, name)
		for _, target := range linkTargets(name, string(text)) {
			resolved[target] = resolved[target] || linkResolves(root, target)
			if !resolved[target] {
				broken = append(broken, name+": "+target)
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return broken
}

// linkTargets returns what a file refers to, relative to the root of the repository.
func linkTargets(name, text string) (targets []string) {
	if path.Ext(name) != ".md" {
		return pageMention.FindAllString(text, -1)
	}
	prose := codeSpan.ReplaceAllString(codeBlock.ReplaceAllString(text, ""), "")
	for _, m := range markdownLink.FindAllStringSubmatch(prose, -1) {
		if strings.HasPrefix(m[1], "#") {
			targets = append(targets, name+m[1])
		} else {
			targets = append(targets, path.Join(path.Dir(name), m[1]))
		}
	}
	return targets
}

// linkResolves derives anchors from headings as GitHub does, which numbers the repetitions of a heading.
func linkResolves(root fs.FS, target string) bool {
	name, want, hasAnchor := strings.Cut(target, "#")
	if !hasAnchor {
		_, err := fs.Stat(root, name)
		return err == nil
	}
	text, err := fs.ReadFile(root, name)
	if err != nil {
		return false
	}
	seen := map[string]int{}
	for _, m := range headingLine.FindAllStringSubmatch(codeBlock.ReplaceAllString(string(text), ""), -1) {
		anchor := strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-")
		if want == anchor || seen[anchor] > 0 && want == fmt.Sprintf("%s-%d", anchor, seen[anchor]) {
			return true
		}
		seen[anchor]++
	}
	return false
}
