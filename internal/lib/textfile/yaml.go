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
	// flowSyntax matches what separates the values between braces or brackets. Like lineEnd, it also matches quoted
	// values, so that it finds nothing in them.
	flowSyntax = regexp.MustCompile(`[\[{,]` + yamlSpace + `*(?:` + yamlKey + `)?|` + yamlSpace + `+[\]}]|` + yamlQuoted)
	// lineEnd matches the spaces after the last value of a line, with the comment that follows.
	lineEnd = regexp.MustCompile(yamlSpace + `+(?:#.*)?$|` + yamlQuoted)
)

// YAML replaces the no-break spaces in the indentation of a YAML file and around its values with plain spaces. Text
// that was copied from a web page has them there, and a decoder would read them as a part of a key or a value, so that
// a deny rule would match nothing. Those in a value stay.
//
// Text that is not UTF-8 is refused with its line.
func YAML(text []byte) ([]byte, error) {
	if err := Valid(text); err != nil {
		return nil, err
	}
	var out []string
	for lines := strings.Split(string(text), "\n"); len(lines) > 0; {
		m := lineStart.FindStringSubmatch(lines[0])
		indentation, key, value := plainSpaces(m[1]), plainSpaces(m[2]), lines[0][len(m[0]):]
		if strings.HasPrefix(value, "{") || strings.HasPrefix(value, "[") {
			value = flowSyntax.ReplaceAllStringFunc(value, plainUnlessQuoted)
		}
		value = lineEnd.ReplaceAllStringFunc(value, plainUnlessQuoted)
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
