package mosquittoconf

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
)

// maxConfBytes is far above any file that people write.
const maxConfBytes = 4 << 20

// line is a directive with the files that it includes.
type line struct {
	*Directive
	included [][]line
}

// windowsDrive matches the start of an absolute Windows path. The root stands for that drive.
var windowsDrive = regexp.MustCompile(`^[A-Za-z]:[\\/]`)

// path returns where a file that the configuration names is on this machine.
func (c *converter) path(name string) string {
	if c.opt.Root != "" {
		if drive := windowsDrive.FindString(name); drive != "" {
			name = strings.ReplaceAll(name[len(drive):], `\`, "/")
		}
		name = filepath.Join(c.opt.Root, name)
	}
	if abs, err := filepath.Abs(name); err == nil {
		return abs
	}
	return name
}

func firstWord(text string) (word, rest string) {
	if i := strings.IndexAny(text, " \t"); i >= 0 {
		return text[:i], strings.TrimSpace(text[i:])
	}
	return text, ""
}

// readFile splits a file into directives. Only the main file can include others.
func (c *converter) readFile(file string, main bool) ([]line, error) {
	text, err := textfile.Read(file, maxConfBytes)
	if err != nil {
		return nil, err
	}
	var lines []line
	for n, text := range textfile.Lines(text) {
		if text[0] == '#' {
			continue
		}
		l := line{Directive: &Directive{File: file, Line: n}}
		l.Name, l.value = firstWord(text)
		// A line of a password file, given by mistake, must not reach the report.
		if name, _, found := strings.Cut(l.Name, ":"); found {
			l.Name = name + ":..."
		}
		c.Directives = append(c.Directives, l.Directive)
		switch {
		case slices.Contains(c.opt.Ignore, l.Name):
			l.report(Ignored, "")
		case l.Name == "include_dir" && !main:
			l.report(NoEffect, "Mosquitto follows include_dir only in the main file")
		case l.Name == "include_dir" && l.value != "":
			l.included = c.include(l.Directive)
		}
		lines = append(lines, l)
	}
	return lines, nil
}

func (c *converter) include(d *Directive) (files [][]line) {
	dir := c.path(d.value)
	entries, err := os.ReadDir(dir)
	if err != nil {
		d.report(Invalid, "%v", err)
		return nil
	}
	slices.SortFunc(entries, func(a, b os.DirEntry) int { return includeOrder(a.Name(), b.Name()) })
	for _, e := range entries {
		if e.Name() == ".conf" || !strings.HasSuffix(e.Name(), ".conf") {
			continue
		}
		lines, err := c.readFile(filepath.Join(dir, e.Name()), false)
		if err != nil {
			d.report(Invalid, "%v", err)
		}
		files = append(files, lines)
	}
	d.report(Carried, "files: %d", len(files))
	return files
}

// includeOrder sorts names by the alphabet A, a, B, b and so on, as Mosquitto does.
func includeOrder(a, b string) int {
	upper := func(x byte) byte {
		if 'a' <= x && x <= 'z' {
			return x - 'a' + 'A'
		}
		return x
	}
	return slices.CompareFunc([]byte(a), []byte(b), func(x, y byte) int {
		return cmp.Or(cmp.Compare(upper(x), upper(y)), cmp.Compare(x, y))
	})
}

// parseValue checks a value and reduces it to the part that Mosquitto reads.
func (c *converter) parseValue(d *Directive, s syntax) (err error) {
	if d.value == "" {
		return errors.New("the value is missing")
	}
	if s != asText {
		d.value, _ = firstWord(d.value)
	}
	switch s {
	case asBool:
		if d.value == "true" || d.value == "1" {
			d.number = 1
		} else if d.value != "false" && d.value != "0" {
			return errors.New("the value must be true or false")
		}
	case asNumber:
		d.number, err = c.parseNumber(d.value)
	case asPeriod:
		const day = 24 * 3600
		last := len(d.value) - 1
		unit := map[byte]int64{'s': 1, 'h': 3600, 'd': day, 'w': 7 * day, 'm': 30 * day, 'y': 365 * day}[d.value[last]]
		n, err := strconv.ParseInt(d.value[:last], 10, 32)
		if d.number = n * unit; err != nil || d.number <= 0 {
			return errors.New("the value must be a positive number with h, d, w, m (months) or y")
		}
	}
	return err
}

// parseNumber refuses a value such as 10MB, whose author and Mosquitto disagree about its meaning.
func (c *converter) parseNumber(text string) (int64, error) {
	base := 10
	if c.Version == v21 {
		base = 0
	}
	n, err := strconv.ParseInt(text, base, 48)
	if err != nil {
		return 0, fmt.Errorf("%.40q is not a plain number: Mosquitto 2.1 refuses it, and earlier versions read only its leading digits", text)
	}
	return n, nil
}
