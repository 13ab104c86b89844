package acl

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// FromMosquitto translates an acl_file of mosquitto into one rule for each line. Every line that cannot be
// translated is an error. [Import] is more lenient, and makes fewer rules.
func FromMosquitto(text []byte) ([]command.Rule, error) {
	if err := textfile.Valid(text); err != nil {
		return nil, err
	}
	classes, err := aclFileRules(text, nil)
	return slices.Concat(classes...), err
}
