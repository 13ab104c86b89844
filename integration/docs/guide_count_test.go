package docs

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// maxFirstPartCommands is what docs/guide/overview.md promises.
const maxFirstPartCommands = 40

var (
	listedPage     = regexp.MustCompile(`(?m)^\d+\. \[[^\]]+\]\(([\w-]+\.md)\)$`)
	shellQuoted    = regexp.MustCompile(`'[^']*'|"[^"]*"|\\\n|2>&1`)
	shellLoop      = regexp.MustCompile(`(?s)\b(?:for|until|while) .*?[;\n]\s*done\b`)
	shellSeparator = regexp.MustCompile(`\|\||[;&\n]`)
	// shellWrapper matches what would hide commands from the count.
	shellWrapper = regexp.MustCompile(`\(\) *\{|\b(?:function|source|alias|eval|bash|sh) |\.sh\b`)
)

// firstPart returns the overview and the pages that it lists as part 1. They must be the first pages of the guide.
func firstPart(t *testing.T) []string {
	t.Helper()
	list, _, _ := strings.Cut(guideText(t, "overview.md"), "\n## Part 2")
	pages := []string{"overview.md"}
	for _, m := range listedPage.FindAllStringSubmatch(list, -1) {
		pages = append(pages, m[1])
	}
	if all := guidePages(t); len(pages) == 1 || !slices.Equal(pages, all[:min(len(pages), len(all))]) {
		t.Fatalf("the overview lists %v as part 1, but the pages follow each other as %v", pages, all)
	}
	return pages
}

// TestFirstPartOfTheGuideIsShort counts every command that part 1 shows, also those that TestGuide does not run. Its
// hidden steps may only wait, because a reader does not run them.
func TestFirstPartOfTheGuideIsShort(t *testing.T) {
	total := 0
	for _, name := range firstPart(t) {
		for _, m := range guideStep.FindAllStringSubmatch(guideText(t, name), -1) {
			note, language, commands, hidden := m[1], m[3], m[4], m[5]
			if hidden != "" && !strings.HasPrefix(hidden, "eventually '") {
				t.Errorf("%s: this hidden step does more than wait: %s", name, hidden)
			}
			if note == "file" {
				continue
			}
			if language == "console" {
				commands = strings.Join(guidePrompt.FindAllString(commands, -1), "")
			}
			if shellWrapper.MatchString(commands) {
				t.Errorf("%s: a function or script hides commands:\n%s", name, commands)
			}
			total += countCommands(commands)
		}
	}
	t.Logf("part 1 has %d commands", total)
	if total > maxFirstPartCommands {
		t.Errorf("part 1 has %d commands, but the overview promises at most %d", total, maxFirstPartCommands)
	}
}

func TestCountCommands(t *testing.T) {
	for script, want := range map[string]int{
		"a\nb\n":                              2,
		"a && b || c; d":                      4,
		"a >> log 2>&1 & b":                   2,
		"a 'x; y' \\\n  --flag | b":           1,
		"for i in 2 3; do\n  a\n  b\ndone\nc": 2,
		"until a; do sleep 1; done; b":        2,
	} {
		if got := countCommands(script); got != want {
			t.Errorf("%q has %d commands, want %d", script, got, want)
		}
	}
}

// countCommands counts a loop and a pipeline once, and each part of a list such as `a && b`.
func countCommands(script string) (n int) {
	script = shellLoop.ReplaceAllString(shellQuoted.ReplaceAllString(script, "word"), "loop")
	for _, command := range shellSeparator.Split(script, -1) {
		if strings.TrimSpace(command) != "" {
			n++
		}
	}
	return n
}
