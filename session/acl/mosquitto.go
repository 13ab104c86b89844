package acl

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// errShareLine refuses a line that would take effect only in Flotilla.
var errShareLine = errors.New("in an acl_file, a topic that begins with $share/ has no effect, because mosquitto checks only deliveries")

// readACLFile joins the topics of each user and action. The order within a class has no effect.
func (im *Imported) readACLFile(text []byte) error {
	classes, err := aclFileRules(text, func(line int, cause error) {
		report := im.lose
		if errors.Is(cause, errShareLine) {
			report = im.warn
		}
		report("line %d is skipped: %v", line, cause)
	})
	if err != nil {
		return err
	}
	type key struct {
		user               string
		publish, subscribe bool
	}
	for _, class := range classes {
		var joined []command.Rule
		index := map[key]int{}
		for _, r := range class {
			k := key{strings.Join(r.Users, ""), r.Publish, r.Subscribe}
			if i, ok := index[k]; ok {
				joined[i].Topics = append(joined[i].Topics, r.Topics...)
			} else {
				index[k], joined = len(joined), append(joined, r)
			}
			if slices.Contains(r.Users, "") {
				im.warn(`topic lines before the first user apply only to clients without a user name, as in mosquitto. ` +
					`If this is a vmq.acl of VerneMQ, where they apply to all clients, remove users: [""] from these rules`)
			}
		}
		for _, r := range joined {
			im.add(r)
		}
	}
	return nil
}

// aclFileRules returns four classes of rules, in the order in which mosquitto evaluates them: the topics of
// users before the patterns, and in both those that deny first. If leaveOut is not nil, it gets the lines that
// allow something and cannot be translated.
func aclFileRules(text []byte, leaveOut func(line int, cause error)) ([][]command.Rule, error) {
	var topics, patterns []command.Rule
	user := "" // lines before the first user are for clients without a name
	for n, line := range textfile.Lines(text) {
		var r command.Rule
		var err error
		switch word, rest := firstWord(line); {
		case line[0] == '#':
		case word == "user":
			if user = rest; user == "" || strings.Contains(user, "*") {
				err = errors.New("the user name is empty or contains *, which Flotilla would treat as a wildcard")
			}
		case word == "topic":
			if r, err = mosquittoRule(rest, false); err == nil {
				r.Users = []string{user}
				topics = append(topics, r)
			}
		case word == "pattern":
			if r, err = mosquittoRule(rest, true); err == nil {
				patterns = append(patterns, r)
			}
		default:
			err = errors.New("each line of an acl_file must begin with user, topic or pattern")
		}
		if err != nil && r.Allow && leaveOut != nil {
			leaveOut(n, err)
		} else if err != nil {
			return nil, fmt.Errorf("line %d: %w", n, err)
		}
	}
	return [][]command.Rule{only(topics, false), only(topics, true), only(patterns, false), only(patterns, true)}, nil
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

// mosquittoRule reads what follows topic or pattern. Only a pattern has placeholders. If the topic is the cause
// of an error, the rule still says whether the line allows.
func mosquittoRule(text string, pattern bool) (command.Rule, error) {
	access, topic := firstWord(text)
	if topic == "" {
		access, topic = "readwrite", access
	}
	if topic == "" {
		return command.Rule{}, errors.New("the topic is missing")
	}
	if !slices.Contains([]string{"read", "write", "readwrite", "deny"}, access) {
		return command.Rule{}, fmt.Errorf("%.40q is not read, write, readwrite or deny", access)
	}
	r := command.Rule{Allow: access != "deny", Publish: access != "read", Subscribe: access != "write"}
	original := topic
	if pattern {
		topic = strings.NewReplacer("%u", "${username}", "%c", "${clientid}").Replace(topic)
	}
	switch {
	case isShare(topic):
		return r, errShareLine
	case pattern && slices.Contains(strings.Split(topic, "/"), "%m"):
		return r, fmt.Errorf("%.80q has VerneMQ's %%m: replace it with the mountpoint, or use a tenant", original)
	case strings.Contains(original, "${") || looksLikePlaceholder(topic):
		return r, fmt.Errorf("%.80q has literal text that Flotilla would read as a placeholder. Mosquitto replaces "+
			"only %%u and %%c, and only in lines that begin with pattern", original)
	}
	r.Topics = []string{topic}
	return r, Check(&r)
}

// looksLikePlaceholder reports whether a topic has %u, {username} or the like.
func looksLikePlaceholder(topic string) bool {
	return slices.ContainsFunc(strings.Split(topic, "/"), func(l string) bool { return respell(l) != l })
}
