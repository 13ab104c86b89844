package acl

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// maxWarnings bounds the warnings about a file, which may repeat a mistake for each of its users.
const maxWarnings = 10

// Ineffective returns a warning about a group among the users of a rule, or about its first topic that can never
// match, or "". Such a rule is no error, because existing lists and files must stay valid.
func Ineffective(r *command.Rule) string {
	for _, user := range r.Users {
		if group, ok := strings.CutPrefix(user, "group:"); ok {
			return fmt.Sprintf("%.80q in users names a user, not a group: write groups: [%.80q]", user, group)
		}
	}
	for _, topic := range r.Topics {
		if why := neverMatches(r, topic); why != "" {
			return fmt.Sprintf("the topic %.80q has no effect: %s", topic, why)
		}
	}
	return ""
}

func neverMatches(r *command.Rule, topic string) (why string) {
	prefix, rest, nested := strings.Cut(topic, "/")
	second, _, deeper := strings.Cut(rest, "/")
	delayed, stream := prefix == router.DelayedStream, prefix+"/" == router.StreamPrefix
	switch {
	case strings.HasPrefix(topic, "eq "):
		return `only per-client rules support "eq", so here it is part of the topic's name`
	case !nested:
	case prefix == router.QueueShare:
		return fmt.Sprintf("a shared subscription is checked without its prefix, as %.80q, and by its name, as %.80q",
			rest, router.CanonicalFilter(topic))
	case prefix == shareLevel && !r.Subscribe:
		return "clients publish to the topics of a shared subscription without this prefix"
	case delayed && !r.Publish:
		return "subscribers receive a delayed message under its real topic"
	case delayed && second != "#" && (!deeper || !matchesDelay(second)):
		return "a delayed publish is checked as $delayed/SECONDS/TOPIC, so write $delayed/+/TOPIC or $delayed/#"
	case stream && !r.Subscribe:
		return "clients publish to the topics of a stream without this prefix"
	case stream && strings.Contains(second, "@"):
		return "a stream is checked without its offset"
	}
	return ""
}

// matchesDelay reports whether a level of a rule can match the seconds of a prefixedSubject.
func matchesDelay(level string) bool {
	n, err := strconv.ParseUint(level, 10, 32)
	return level == "+" || strings.Contains(respell(level), "${") || err == nil && strconv.FormatUint(n, 10) == level
}

// Warnings names the first rules of the file that have a topic without effect.
func (f *File) Warnings() (warnings []string) {
	for _, r := range f.rules.Load().all {
		if w := Ineffective(r.src); w != "" && len(warnings) < maxWarnings {
			warnings = append(warnings, fmt.Sprintf("%s: line %d: %s", f.path, r.line, w))
		}
	}
	return warnings
}
