package quorum

import "cmp"

// Replica is what an election depends on in one replica.
type Replica struct {
	// Config is the latest configuration in its log.
	Config    Config `json:"config"`
	LastTerm  uint64 `json:"last_term"`
	LastIndex uint64 `json:"last_index"`
	// Abstains is set if the replica is empty or has not yet regained a log that was deleted.
	Abstains bool `json:"abstains,omitempty"`
}

// Compare orders two replicas by their logs, as an election does.
func (r Replica) Compare(other Replica) int {
	return cmp.Or(cmp.Compare(r.LastTerm, other.LastTerm), cmp.Compare(r.LastIndex, other.LastIndex))
}

// CanElect reports whether the replicas, by node, can elect a leader among themselves. By Raft's leader
// completeness, they then hold every committed entry.
func CanElect(replicas map[string]Replica, h History) bool {
	for id, candidate := range replicas {
		grants := func(voter string) bool {
			r, ok := replicas[voter]
			return ok && !r.Abstains && r.Compare(candidate) <= 0
		}
		c := candidate.Config
		if _, votes := c.Voter(id); votes && grants(id) && c.IsQuorum(c.Promoted(h), grants) {
			return true
		}
	}
	return false
}
