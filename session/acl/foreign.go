package acl

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
)

// spelled are the names of a client as rules of other brokers write them.
var spelled = regexp.MustCompile(`%u|%c|\{username\}|\{client_?id\}`)

// respell writes the names in one level of a topic as this package does. %u and %c with more letters behind
// them are text.
func respell(level string) string {
	if strings.Contains(level, "${") {
		return level
	}
	var b strings.Builder
	done := 0
	for _, at := range spelled.FindAllStringIndex(level, -1) {
		if level[at[0]] == '%' && at[1] < len(level) && letter(level[at[1]]) {
			continue
		}
		b.WriteString(level[done:at[0]])
		if done = at[1]; strings.Contains(level[at[0]:done], "u") {
			b.WriteString("${username}")
		} else {
			b.WriteString("${clientid}")
		}
	}
	return b.String() + level[done:]
}

func letter(c byte) bool { return c >= '0' && c <= '9' || c|0x20 >= 'a' && c|0x20 <= 'z' }

// like reports whether a name fits a pattern of a rule, in which each * stands for any letters.
func like(pattern, name string) bool {
	part, pattern, more := strings.Cut(pattern, "*")
	name, ok := strings.CutPrefix(name, part)
	if !more {
		return ok && name == ""
	}
	for ok {
		if part, pattern, more = strings.Cut(pattern, "*"); !more {
			return strings.HasSuffix(name, part)
		}
		_, name, ok = strings.Cut(name, part)
	}
	return false
}

// explain finds the cause of an error that a decoder of YAML cannot know.
func explain(text []byte, err error) error {
	if rule := ofMosquitto(text); rule != nil {
		return rule
	}
	if tab := textfile.TabIndent(text); tab != nil {
		return tab
	}
	return err
}

// ofMosquitto recognises an acl_file of mosquitto, and shows how its first rule is written here.
func ofMosquitto(text []byte) error {
	users := `users: [""], ` // in front of the first user stand the rules for clients without a name
	for n, line := range textfile.Lines(text) {
		word, rest, _ := strings.Cut(line, " ")
		rest = strings.TrimSpace(rest)
		switch word {
		case "user":
			users = fmt.Sprintf("users: [%q], ", rest)
			continue
		case "pattern":
			users = ""
		case "topic":
		default:
			if line[0] != '#' {
				return nil
			}
			continue
		}
		what := "allow: all"
		for _, w := range [][2]string{{"readwrite ", what}, {"read ", "allow: subscribe"}, {"write ", "allow: publish"}, {"deny ", "deny: all"}} {
			if topic, ok := strings.CutPrefix(rest, w[0]); ok {
				what, rest = w[1], strings.TrimSpace(topic)
				break
			}
		}
		levels := strings.Split(rest, "/")
		for i, l := range levels {
			levels[i] = respell(l)
		}
		return fmt.Errorf("line %d: this is an acl_file of mosquitto. flotilla acl import writes its rules as YAML; this one is "+
			"rules: [{%s, %stopics: [%q]}]",
			n, what, users, strings.Join(levels, "/"))
	}
	return nil
}
