package docs

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

// guidePrelude defines `eventually COMMAND`, with which a page waits where a reader would simply be slower. The guide
// saves a context, which stays in the test's directory and would be ignored beside FLOTILLA_ENDPOINT.
const guidePrelude = `
unset FLOTILLA_ENDPOINT
export XDG_CONFIG_HOME=$PWD/config
eventually() {
  local deadline=$((SECONDS + 60))
  until eval "$1" >/dev/null 2>&1; do
    if ((SECONDS > deadline)); then echo "never true: $1"; tail -n 20 ./*.log; return 1; fi
    sleep 0.2
  done
}
`

var (
	guideStep   = regexp.MustCompile("(?ms)^(?:<!-- (not run|file|varies|exits): ([^\n]*) -->\n)?```(\\w+)\n(.*?)^```$|^<!-- test: (.*?) -->$")
	guideNext   = regexp.MustCompile(`(?m)^Next: \[[^\]]+\]\(([\w-]+\.md)\)`)
	guidePrompt = regexp.MustCompile(`(?m)^\$ ((?:.*\\\n)*.*)\n`)
	guideOutput = regexp.MustCompile(`(?ms)^--- output of [^\n]*\n(.*?)--- end of output$`)
	// guideValue matches the values that differ in every run: timestamps and random IDs.
	guideValue = regexp.MustCompile(`\d{4}-?\d\d-?\d\d(?:[T ][\d:.]+(?:Z|[+-]\d\d:\d\d)?)?\b|\b[0-9a-f]{16,}\b`)
)

// TestGuide follows the "Next:" links of docs/guide and runs the pages in one shell: once only those of part 1, and once
// all. The rules of [page] apply, and:
//
//   - In a console block, "$ " starts a command. The lines after it must be what the command prints, apart from
//     spacing, timestamps and IDs. `<!-- varies: REGEXP -->` above the block names further text that may differ, and
//     `<!-- exits: CODE -->` the exit code of commands that must fail.
//   - A block below `<!-- file: NAME -->` is saved under that name.
//   - The word TOKEN stands for the last join token that a console block has printed.
func TestGuide(t *testing.T) {
	t.Parallel()
	harness.Long(t)
	t.Run("part1", func(t *testing.T) { runGuide(t, firstPart(t)) })
	t.Run("all", func(t *testing.T) { runGuide(t, guidePages(t), "curl", "age-keygen", "prometheus", "promtool") })
}

func runGuide(t *testing.T, pages []string, tools ...string) {
	t.Parallel()
	g := &guide{}
	for _, name := range pages {
		g.addPage(t, name, guideText(t, name))
	}
	script := strings.NewReplacer(
		"venv/bin/python", guidePython(t),
		" TOKEN ", ` $(awk '/flotilla join/ {print $3}' printed-token) `,
	).Replace(g.script)
	movePorts := portMover(t)
	out := page{path: "docs/guide", prelude: guidePrelude, tools: tools}.runSteps(t, script, movePorts)

	printed := guideOutput.FindAllStringSubmatch(out, -1)
	if len(printed) == 0 || len(printed) != len(g.shown) {
		t.Fatalf("%d of %d commands ran", len(printed), len(g.shown))
	}
	for i, shown := range g.shown {
		if got := printed[i][1]; shown.normalize(got) != shown.normalize(movePorts(shown.output)) {
			t.Errorf("%s: %s\nprinted:\n%s\nbut the page shows:\n%s", shown.page, shown.command, got, shown.output)
		}
	}
}

// guidePython returns the quoted path of an interpreter with Paho 2.
func guidePython(t *testing.T) string {
	t.Helper()
	python, err := exec.LookPath("../../bin/tools/python/bin/python3") // make lint and make check install it
	if err != nil {
		python, err = exec.LookPath("python3")
		harness.Need(t, err)
	}
	if out, err := exec.CommandContext(t.Context(), python, "-c", "import paho.mqtt.enums").CombinedOutput(); err != nil {
		harness.Need(t, fmt.Errorf("find Paho Python 2: %w: %s", err, out))
	}
	if python, err = filepath.Abs(python); err != nil {
		t.Fatal(err)
	}
	return strconv.Quote(python)
}

// guide holds the commands of all pages as one script, and the output that the pages show.
type guide struct {
	script string
	shown  []shownOutput
}

type shownOutput struct {
	page, command, output string
	varies                *regexp.Regexp // may be nil
}

const guideDir = "../../docs/guide/"

func guideText(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(guideDir + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// guidePages returns the names of all pages, in the order of their "Next:" links.
func guidePages(t *testing.T) []string {
	t.Helper()
	files, err := filepath.Glob(guideDir + "*.md")
	if err != nil {
		t.Fatal(err)
	}
	pages := []string{"overview.md"}
	for i := range files {
		next := guideNext.FindStringSubmatch(guideText(t, pages[i]))
		if (next == nil) != (i == len(files)-1) {
			t.Fatalf("%s is page %d of %d: every page but the last must link to the next", pages[i], i+1, len(files))
		}
		if next != nil {
			pages = append(pages, next[1])
		}
	}
	return pages
}

func (g *guide) addPage(t *testing.T, name, text string) {
	t.Helper()
	for _, m := range guideStep.FindAllStringSubmatch(text, -1) {
		note, argument, language, body, hidden := m[1], m[2], m[3], m[4], m[5]
		switch {
		case note == "not run":
		case note == "file":
			g.script += fmt.Sprintf("cat > %s <<'END_OF_FILE'\n%sEND_OF_FILE\n", argument, body)
		case language == "console" && strings.HasPrefix(body, "$ "):
			g.addConsole(name, body, note, argument)
		case language == "sh" || hidden != "":
			g.script += body + hidden + "\n"
		default:
			t.Fatalf("%s: this block is neither run nor marked as not run:\n%s", name, m[0])
		}
	}
}

func (g *guide) addConsole(name, block, note, argument string) {
	outputs := guidePrompt.Split(block, -1)[1:]
	for i, m := range guidePrompt.FindAllStringSubmatch(block, -1) {
		shown := shownOutput{page: name, command: m[1], output: outputs[i]}
		if note == "varies" {
			shown.varies = regexp.MustCompile(argument)
		}
		g.shown = append(g.shown, shown)
		// A command that shows its exit code may fail.
		command := strings.Replace(shown.command, `; echo "exit code $?"`, ` && true; echo "exit code $?"`, 1)
		if note == "exits" {
			command += " && true; [ $? = " + argument + " ]"
		}
		if joinLine.MatchString(shown.output) {
			command += " | tee printed-token"
		}
		g.script += fmt.Sprintf("echo \"--- output of %s at $SECONDS s\"\n%s\necho '--- end of output'\n", name, command)
	}
}

// normalize removes from an output whatever may differ between runs.
func (s shownOutput) normalize(output string) string {
	output = guideValue.ReplaceAllString(output, "*")
	if s.varies != nil {
		output = s.varies.ReplaceAllString(output, "")
	}
	return strings.Join(strings.Fields(output), " ")
}
