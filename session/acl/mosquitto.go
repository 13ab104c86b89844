package acl

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/textfile"
)

// FromMosquitto translates an acl_file of mosquitto. Mosquitto asks the topics of a user before the patterns,
// and in both those that deny first. The rules come in that order. A line that cannot be translated is an
// error, because it may be one that denies.
func FromMosquitto(text []byte) ([]command.Rule, error) {
	if err := textfile.Valid(text); err != nil {
		return nil, err
	}
	var topics, patterns []command.Rule
	user := "" // in front of the first user stand the rules for clients without a name
	for n, line := range textfile.Lines(text) {
		var r command.Rule
		var err error
		switch word, rest := firstWord(line); {
		case line[0] == '#':
		case word == "user":
			if user = rest; user == "" || strings.Contains(user, "*") {
				err = errors.New("the name is empty or has a *, which would stand for other users here")
			}
		case word == "topic":
			r, err = mosquittoRule(rest, false)
			r.Users = []string{user}
			topics = append(topics, r)
		case word == "pattern":
			r, err = mosquittoRule(rest, true)
			patterns = append(patterns, r)
		default:
			err = errors.New("a line of an acl_file begins with user, topic or pattern")
		}
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", n, err)
		}
	}
	return slices.Concat(only(topics, false), only(topics, true), only(patterns, false), only(patterns, true)), nil
}

// only returns the rules that allow, or those that deny.
func only(list []command.Rule, allow bool) []command.Rule {
	return slices.DeleteFunc(slices.Clone(list), func(r command.Rule) bool { return r.Allow != allow })
}

func firstWord(line string) (word, rest string) {
	if i := strings.IndexAny(line, " \t"); i >= 0 {
		return line[:i], strings.TrimSpace(line[i:])
	}
	return line, ""
}

// mosquittoRule reads what follows topic or pattern. Only a pattern has names in it.
func mosquittoRule(text string, names bool) (command.Rule, error) {
	access, topic := firstWord(text)
	if topic == "" {
		access, topic = "readwrite", access
	}
	if !slices.Contains([]string{"read", "write", "readwrite", "deny"}, access) {
		return command.Rule{}, fmt.Errorf("%.40q is not read, write, readwrite or deny", access)
	}
	literal := !strings.Contains(topic, "${")
	if names {
		topic = strings.NewReplacer("%u", "${username}", "%c", "${clientid}").Replace(topic)
	}
	if !literal || slices.ContainsFunc(strings.Split(topic, "/"), func(l string) bool { return respell(l) != l }) {
		return command.Rule{}, fmt.Errorf("%.80q has plain text that would stand for a client's name here", topic)
	}
	r := command.Rule{
		Allow: access != "deny", Publish: access != "read", Subscribe: access != "write", Topics: []string{topic},
	}
	return r, Check(&r)
}
