package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"
)

func TestSynonymsWorkInTheWholeTree(t *testing.T) {
	var walk func(path string, commands []*cli.Command)
	walk = func(path string, commands []*cli.Command) {
		for _, c := range commands {
			for _, name := range c.Names() {
				if find(commands, name) != c {
					t.Errorf("%s %s names two commands", path, name)
				}
			}
			for _, verb := range sameVerb(c.Name) {
				deletesFromQueue := path == "flotilla share" && slices.Contains(sameVerb("rm"), verb)
				if want := !deletesFromQueue || verb == c.Name; c.HasName(verb) != want {
					t.Errorf("%s %s runs %s: got %t, want %t", path, verb, c.Name, !want, want)
				}
			}
			walk(path+" "+c.Name, c.Subcommands)
		}
	}
	walk("flotilla", newApp(nil, io.Discard, io.Discard).cli.Commands)
}

func TestGuessesWorkOrPointToTheCommand(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("a guess sent %s %s", r.Method, r.URL) }))
	defer node.Close()
	t.Setenv("FLOTILLA_ENDPOINT", node.URL)
	const both = "flotilla share rm NAME\n  to drop one queued message or dead letter: flotilla share remove NAME ID"
	for guess, want := range map[string]string{
		"queue add --help": "usage: flotilla share create", "user create --help": "usage: flotilla user add",
		"-o json queue list --help": "usage: flotilla share ls", "help stream delete": "usage: flotilla stream rm",
		"queue delete jobs": both, "queue del jobs": both, "queue remove jobs": both, "queue rm jobs 7": both,
		"node add n4": "flotilla join TOKEN", "topic ls": "flotilla retained ls", "restore": "flotilla cluster restore",
		"queues": "mean: flotilla queue\n", "subscriptions": "mean: flotilla subscription\n", "stream craete": "flotilla stream create",
		"list users": "flotilla user list", "create queue jobs": "flotilla queue create", "ls": "subject comes first",
		"delete queue jobs": "flotilla queue remove NAME ID", "client disconnect a": "ls, show, kick",
	} {
		var out strings.Builder
		code := run(t.Context(), strings.Fields("flotilla "+guess), nil, &out, &out)
		if works := strings.HasPrefix(want, "usage:"); !strings.Contains(out.String(), want) || works && code != exitOK || !works && code != exitUsage {
			t.Errorf("flotilla %s: exit code %d, want %q in:\n%s", guess, code, want, &out)
		}
	}
}

func TestSignpostsNameCommandsThatExist(t *testing.T) {
	root := newApp(nil, io.Discard, io.Discard).cli.Commands
	// resolves reports whether the words begin with a command, and follow its subcommands as far as it has any.
	resolves := func(words string) bool {
		commands := root
		for word := range strings.FieldsSeq(words) {
			c := find(commands, word)
			if c == nil {
				return len(commands) == 0
			}
			commands = c.Subcommands
		}
		return true
	}
	for guesses, hint := range signposts() {
		for guess := range strings.SplitSeq(guesses, ",") {
			if resolves(guess) {
				t.Errorf("flotilla %s exists, and needs no signpost", guess)
			}
		}
		for _, m := range regexp.MustCompile(`flotilla ([a-z -]+)`).FindAllStringSubmatch(hint, -1) {
			if !resolves(m[1]) {
				t.Errorf("%s does not exist", m[0])
			}
		}
	}
}

func TestRootHelpHasSmallGroupsAndEveryExitCode(t *testing.T) {
	sizes := map[string]int{}
	for _, c := range newApp(nil, io.Discard, io.Discard).cli.Commands {
		if sizes[c.Category]++; c.Category == "" || sizes[c.Category] > 8 {
			t.Errorf("%s: its group %q is missing, or has more than 8 commands", c.Name, c.Category)
		}
	}
	for code := range exitDisk + 1 {
		if !slices.Contains(strings.Fields(exitCodesHelp), strconv.Itoa(code)) {
			t.Errorf("the help lacks exit code %d", code)
		}
	}
}
