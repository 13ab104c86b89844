package acl

import (
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session/internal/dynsec"
)

// importListBytes bounds the users and the topics of an imported rule. A cluster takes rules of up to 32 KiB.
const importListBytes = 15 << 10

// Imported holds the rules that were translated from a file of mosquitto. They are meant for
// acl.default=deny and acl.filters=any.
type Imported struct {
	Rules []command.Rule
	// Warnings name what was left out, or what has a different effect in Flotilla.
	Warnings []string
	// Losses are the warnings about access that a client has in mosquitto, and loses with these rules.
	Losses []string

	opt    ImportOptions
	warned map[string]bool
}

// ImportOptions describe the clients for which a file is translated.
type ImportOptions struct {
	// WithoutGroups makes the rules name each member of a group, for clients that do not become stored users.
	WithoutGroups bool
	// Mosquitto21 means that version 2.1 or later reads the file, even if an earlier one has written it.
	Mosquitto21 bool
}

// Import translates an acl_file or a dynamic-security.json of mosquitto. An entry that allows and cannot be
// translated is left out with a warning. One that denies is an error: leaving it out would widen access.
func Import(text []byte) (*Imported, error) { return ImportWith(text, ImportOptions{}) }

// ImportWith is Import with options.
func ImportWith(text []byte, opt ImportOptions) (*Imported, error) {
	if err := textfile.Valid(text); err != nil {
		return nil, err
	}
	im := &Imported{opt: opt, warned: map[string]bool{}}
	read := im.readACLFile
	if dynsec.IsObject(text) {
		read = im.readDynamicSecurity
	}
	if err := read(text); err != nil {
		return nil, err
	}
	return im, nil
}

// warn adds a warning, unless it is there already.
func (im *Imported) warn(format string, args ...any) {
	if w := fmt.Sprintf(format, args...); !im.warned[w] {
		im.warned[w], im.Warnings = true, append(im.Warnings, w)
	}
}

// lose adds a warning about lost access.
func (im *Imported) lose(format string, args ...any) {
	if w := fmt.Sprintf(format, args...); !im.warned[w] {
		im.Losses = append(im.Losses, w)
		im.warn("%s", w)
	}
}

// add appends a rule, in parts if it is too large for a cluster.
func (im *Imported) add(r command.Rule) {
	allTopics := chunks(r.Topics)
	for _, r.Users = range chunks(r.Users) {
		for _, r.Topics = range allTopics {
			im.Rules = append(im.Rules, r)
		}
	}
}

// chunks splits a list into parts of about importListBytes. An empty list is one part.
func chunks(words []string) (parts [][]string) {
	start, size := 0, 0
	for i, w := range words {
		if size += len(w) + 2; size > importListBytes && i > start {
			parts, start, size = append(parts, slices.Clip(words[start:i])), i, len(w)+2
		}
	}
	return append(parts, words[start:])
}

// TrustsClientID reports whether a rule depends on the client ID, which a client can usually choose freely.
func (im *Imported) TrustsClientID() bool {
	return slices.ContainsFunc(im.Rules, func(r command.Rule) bool {
		return slices.ContainsFunc(r.Topics, func(topic string) bool { return strings.Contains(topic, "${clientid}") })
	})
}
