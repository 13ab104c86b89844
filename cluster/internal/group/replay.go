package group

import "github.com/flotilla-mqtt/flotilla/raftfsm/command"

const (
	// fullCostBytes of each publish count in full towards a checkpoint.
	fullCostBytes = 512
	// payloadDivisor divides the rest, which a replay only reads and hashes.
	payloadDivisor = 4
)

// replayCost estimates the cost of replaying an entry, in bytes of small commands. What it cannot decode counts in full.
func replayCost(entry []byte) int {
	cost := len(entry)
	e, err := command.DecodeEntry(entry)
	if err != nil {
		return cost
	}
	var b command.Batch
	for ok, err := e.Next(&b); ok && err == nil; ok, err = e.Next(&b) {
		var c command.Command
		commands := b.Commands()
		for ok, err := commands.Next(&c); ok && err == nil; ok, err = commands.Next(&c) {
			if rest := len(c.Payload) - fullCostBytes; c.Kind == command.KindPublish && rest > 0 {
				cost -= rest - rest/payloadDivisor
			}
		}
	}
	return cost
}
