package config

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
)

// nameBrokers completes the default names of bridged brokers. Cloned sites agree in instance and address. But
// their connectors have different names, or they would share one queue.
func nameBrokers(all []*Connector) {
	bridges := map[*Connector][2]*Broker{}
	users := map[string][]string{} // by address
	for _, c := range all {
		from := c.SourceBroker()
		if to, _ := c.TargetBroker(); from != nil && to != nil && !to.Is(from) {
			bridges[c] = [2]*Broker{from, to}
			users[from.addr] = append(users[from.addr], "from "+c.Name)
			users[to.addr] = append(users[to.addr], "to "+c.Name)
		}
	}
	for c, ends := range bridges {
		for _, b := range ends {
			if !b.named {
				slices.Sort(users[b.addr])
				sum := sha256.Sum256([]byte(strings.Join(users[b.addr], ",")))
				b.Name = fmt.Sprintf("%s/%s/%x", c.Main.Instance, b.addr, sum[:8])
			}
			c.Digest += " " + b.Name // both directions change to a new name in one reload
		}
	}
}

// checkLoops refuses a connector that publishes what a connector reads back from the same broker, if one of
// the two speaks MQTT 3.1.1. That version loses the property which ends loops.
func checkLoops(all []*Connector) error {
	for _, out := range all {
		target, publish := out.TargetBroker()
		if target == nil {
			continue
		}
		for _, in := range all {
			onward, _ := in.TargetBroker()
			if onward == nil || !target.Is(in.SourceBroker()) || !target.Old() && !in.SourceBroker().Old() {
				continue
			}
			for _, sent := range published(out, publish.Topic) {
				if slices.ContainsFunc(in.From.Filters, func(f string) bool { return overlap(sent, f) }) {
					return fmt.Errorf("%s: %s may publish to %s, which %s reads back: MQTT 3.1.1 cannot "+
						"prevent such a loop, so give each direction its own topics", out.File, out.Name, sent, in.Name)
				}
			}
		}
	}
	return nil
}

// published estimates the topics of a connector as filters: it gives the connector's own filters to the rule.
// A rule that needs more than the topic may publish anywhere.
func published(c *Connector, topic *rule.Value) (filters []string) {
	if fixed, ok := topic.Constant(); ok {
		return []string{fixed}
	}
	if slices.ContainsFunc([]string{"payload", "user", "client", "username", "id", "time"}, topic.Uses) {
		return []string{"#"}
	}
	for _, filter := range c.From.Filters {
		sent, err := topic.Name(rule.NewInput(&message.Message{Topic: filter}, c.Payload), filter)
		if err != nil {
			sent = "#"
		}
		filters = append(filters, sent)
	}
	return filters
}

// overlap reports whether a topic can match both filters. A wildcard in a part of a level counts for all of
// it.
func overlap(a, b string) bool {
	if strings.HasPrefix(a, "$") != strings.HasPrefix(b, "$") {
		return false
	}
	short, long := strings.Split(a, "/"), strings.Split(b, "/")
	if len(short) > len(long) {
		short, long = long, short
	}
	for i, level := range short {
		if strings.Contains(level+long[i], "#") {
			return true
		}
		if level != long[i] && !strings.Contains(level+long[i], "+") {
			return false
		}
	}
	return len(short) == len(long) || long[len(short)] == "#"
}
