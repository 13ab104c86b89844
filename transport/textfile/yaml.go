package textfile

import (
	"bytes"
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"unicode"
)

const (
	yamlSpace  = `[\t\p{Zs}]`
	yamlQuoted = `"(?:\\.|[^"\\])*"|'[^']*'`
	yamlKey    = `(?:` + yamlQuoted + `|[\pL\pN_./-]+):` + yamlSpace + `+`
)

var (
	// lineStart matches the indentation of a line, which includes the dashes of lists, and then its key.
	lineStart = regexp.MustCompile(`^(` + yamlSpace + `*(?:-` + yamlSpace + `+)*)(` + yamlKey + `)?`)
	// flowKey matches the keys between braces. It also matches quoted values, so that it finds no key in them.
	flowKey = regexp.MustCompile(`[{,]` + yamlSpace + `*` + yamlKey + `|` + yamlQuoted)
)

// YAML replaces the no-break spaces in the indentation of a YAML file and after its keys with plain spaces. Text
// that was copied from a web page has them there, and a decoder would read them as a part of a key or a value. Those
// in a value stay. Text that is not UTF-8 is refused with its line.
func YAML(text []byte) ([]byte, error) {
	if err := Valid(text); err != nil {
		return nil, err
	}
	var out []string
	for lines := strings.Split(string(text), "\n"); len(lines) > 0; {
		m := lineStart.FindStringSubmatch(lines[0])
		indentation, key, value := plainSpaces(m[1]), plainSpaces(m[2]), lines[0][len(m[0]):]
		if strings.HasPrefix(value, "{") || strings.HasPrefix(value, "[") {
			value = flowKey.ReplaceAllStringFunc(value, plainUnlessQuoted)
		}
		out, lines = append(out, indentation+key+value), lines[1:]
		if strings.HasPrefix(value, "|") || strings.HasPrefix(value, ">") {
			parent := len(indentation)
			if key == "" {
				parent = strings.LastIndexByte(indentation, '-')
			}
			block := blockValue(lines, parent)
			out, lines = append(out, block...), lines[len(block):]
		}
	}
	return []byte(strings.Join(out, "\n")), nil
}

// blockValue returns the lines that continue a value which begins with | or >: those that are indented further than
// its key or dash in column parent. The first of them determines the indentation, and the rest of each is the value.
func blockValue(lines []string, parent int) (block []string) {
	width := 0
	for _, line := range lines {
		runes := []rune(line)
		depth := len(runes) - len([]rune(strings.TrimLeftFunc(line, isSpace)))
		if depth < len(runes) {
			if depth <= parent {
				break
			}
			width = cmp.Or(width, depth)
		}
		n := min(depth, cmp.Or(width, depth))
		block = append(block, plainSpaces(string(runes[:n]))+string(runes[n:]))
	}
	return block
}

func isSpace(r rune) bool { return unicode.Is(unicode.Zs, r) }

func plainSpaces(s string) string {
	return strings.Map(func(r rune) rune {
		if isSpace(r) {
			return ' '
		}
		return r
	}, s)
}

func plainUnlessQuoted(s string) string {
	if s[0] == '"' || s[0] == '\'' {
		return s
	}
	return plainSpaces(s)
}

// TabIndent returns an error that names the first line with a tab in front, nil if there is none. Decoders
// have a message that does not help: ask it where one has failed.
func TabIndent(text []byte) error {
	n := 0
	for line := range bytes.Lines(text) {
		n++
		if front := line[:len(line)-len(bytes.TrimLeft(line, " \t"))]; bytes.IndexByte(front, '\t') >= 0 {
			return fmt.Errorf("line %d: indented with a tab: YAML requires spaces", n)
		}
	}
	return nil
}
