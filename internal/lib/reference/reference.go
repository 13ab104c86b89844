package reference

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const notice = "<!-- Generated from the source code by `make reference`. Do not edit. -->\n\n"

// Check fails the test if docs/reference/NAME differs from page. If FLOTILLA_REFERENCE is set to "write", it
// writes the page instead. It adds a comment that marks the file as generated.
func Check(t testing.TB, name, page string) {
	t.Helper()
	root, err := moduleRoot()
	if err == nil {
		path := filepath.Join(root, "docs", "reference", name)
		err = compareOrWrite(path, page, os.Getenv("FLOTILLA_REFERENCE") == "write")
	}
	if err != nil {
		t.Fatal(err)
	}
}

func compareOrWrite(path, page string, write bool) error {
	want := notice + strings.TrimRight(page, "\n") + "\n"
	if write {
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		return os.WriteFile(path, []byte(want), 0o644)
	}
	have, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("%w: run make reference", err)
	}
	// The marker makes a file that is a prefix of the other differ in some line.
	const end = "(end of file)"
	haveLines := strings.Split(strings.ReplaceAll(string(have), "\r\n", "\n")+end, "\n")
	for i, line := range strings.Split(want+end, "\n") {
		if haveLines[i] != line {
			return fmt.Errorf("%s:%d is stale: run make reference\n page: %s\n code: %s", path, i+1, haveLines[i], line)
		}
	}
	return nil
}

// moduleRoot returns the nearest directory with a go.mod at or above the working directory.
func moduleRoot() (string, error) {
	dir, err := os.Getwd()
	for ; err == nil; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); !errors.Is(err, fs.ErrNotExist) {
			return dir, err
		}
		if dir == filepath.Dir(dir) {
			return "", errors.New("no go.mod above the working directory")
		}
	}
	return "", err
}

// Header returns the first two lines of a Markdown table.
func Header(titles ...string) string {
	return Row(titles...) + strings.Repeat("|---", len(titles)) + "|\n"
}

// Row returns one line of a Markdown table. It escapes pipes and replaces line breaks with spaces.
func Row(cells ...string) string {
	escape := strings.NewReplacer("|", `\|`, "\n", " ")
	var b strings.Builder
	for _, c := range cells {
		b.WriteString("| " + escape.Replace(c) + " ")
	}
	return b.String() + "|\n"
}

// Code formats s as inline code. An empty string stays empty.
func Code(s string) string {
	if s == "" {
		return ""
	}
	return "`" + s + "`"
}

// Text escapes plain text, such as a help string, so that Markdown does not read emphasis, HTML or math into it.
func Text(s string) string {
	return strings.NewReplacer("*", `\*`, "<", `\<`, "$", `\$`).Replace(s)
}
