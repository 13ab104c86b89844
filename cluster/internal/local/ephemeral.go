package local

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// ErrForgotten means that the cluster no longer knows this ephemeral gateway. A restart helps, because the
// next process joins with a new ID (exit code 1).
var ErrForgotten = errors.New("this ephemeral gateway is no longer a member of the cluster")

// maxPoolName leaves room for the suffix within the limit on node IDs.
const maxPoolName = 64

// CheckPool returns an error if name cannot be the name of a pool of ephemeral gateways.
func CheckPool(name string) error {
	other := func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && !strings.ContainsRune("-_.", r)
	}
	if name == "" || len(name) > maxPoolName || name[0] == '.' || name[0] == '-' || strings.ContainsFunc(name, other) {
		return fmt.Errorf("pool name %q must have 1 to %d letters, digits, hyphens, underscores or dots, and must not start with a hyphen or dot", name, maxPoolName)
	}
	return nil
}

// EphemeralProblems lists what is wrong with the combination of Ephemeral and the other fields.
func (c *Config) EphemeralProblems() (problems []string) {
	if !c.Ephemeral {
		if command.Ephemeral(c.NodeID) {
			problems = append(problems, fmt.Sprintf("node-id %s has the form that is reserved for ephemeral gateways: choose another ID", c.NodeID))
		}
		return problems
	}
	if !slices.Equal(c.Roles, []string{RoleGateway}) {
		problems = append(problems, "--ephemeral needs --role gateway, because an ephemeral node cannot hold replicas")
	}
	if len(c.Join) == 0 || c.BootstrapExpect != 0 {
		problems = append(problems, "an ephemeral gateway only joins an existing cluster: set --join, and omit --bootstrap-expect")
	}
	if err := CheckPool(c.NodeID); c.NodeID != "" && err != nil {
		problems = append(problems, "with --ephemeral, node-id names the pool: "+err.Error())
	}
	return problems
}
