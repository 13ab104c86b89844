package config

import (
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
)

// Journal configures the history of clients and messages on the node's disk.
type Journal struct {
	Enabled  bool     `key:"enabled" help:"Record what happens to clients and messages in data_dir, for flotilla history. If false, the node deletes its journal when it starts."`
	Messages bool     `key:"messages" help:"Record each message's publisher, topic, size and outcome, but never its payload. If false, the journal records only clients and events."`
	MaxSize  Size     `key:"max_size" help:"Maximum size of the journal, from 1MiB to 16GiB. The journal takes less when disk space is short."`
	MaxAge   Duration `key:"max_age" help:"How long the journal keeps a record. The time that the node is stopped does not count."`
}

func defaultJournal() Journal {
	d := cluster.DefaultJournal()
	return Journal{Enabled: d.Enabled, Messages: d.Messages, MaxSize: Size(d.MaxSize), MaxAge: Duration(d.MaxAge)}
}

// ForNode returns the configuration in the form that a node takes.
func (j *Journal) ForNode() cluster.JournalConfig {
	return cluster.JournalConfig{Enabled: j.Enabled, Messages: j.Messages, MaxSize: int64(j.MaxSize), MaxAge: time.Duration(j.MaxAge)}
}

func (c *Config) checkJournal(bad badFn) {
	for _, problem := range c.Journal.ForNode().Problems() {
		bad("%s", problem)
	}
}
