package decode

import (
	"cmp"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"sync"
)

// maxBirthBytes bounds the memory for the birth certificates of one connector.
const maxBirthBytes, bytesPerEntry = 256 << 20, 200

//go:embed sparkplug.proto
var sparkplugProto []byte

var sparkplugSchema = sync.OnceValues(func() (*Protobuf, error) {
	p, err := NewProtobuf("sparkplug.proto", "SparkplugB", func(name string) ([]byte, error) {
		if name != "sparkplug.proto" {
			return nil, fs.ErrNotExist
		}
		return sparkplugProto, nil
	})
	if err == nil {
		p.IgnoreUnknown = true
	}
	return p, err
})

// Sparkplug decodes Sparkplug B. It must see all messages of an edge node, once and in order, from one
// goroutine. It uses a birth certificate only while the sequence numbers since then have no gap: a gap may
// hide a newer certificate with other aliases. The zero value is ready.
type Sparkplug struct {
	// MaxDecompressed bounds a compressed payload after decompression. 0 is DefaultMaxDecompressed.
	MaxDecompressed int64

	nodes map[string]*edgeNode // by GROUP/NODE
	bytes int
}

type edgeNode struct {
	seq   int
	bdSeq any // of the NBIRTH, or nil
	bytes int
	// births are by device. That of the node itself has the empty name.
	births map[string]*birth
}

// birth is what later messages may leave out. A nil birth knows nothing.
type birth struct {
	names map[alias]string
	types map[string]int // by full name
	bytes int
}

// alias identifies a metric of a payload, or a member of the template instance that prefix names.
type alias struct {
	prefix string
	number any
}

// Reset forgets all birth certificates, for a caller that may have missed messages.
func (s *Sparkplug) Reset() { s.nodes, s.bytes = nil, 0 }

func (s *Sparkplug) forget(node string) {
	if n := s.nodes[node]; n != nil {
		s.bytes -= n.bytes
		delete(s.nodes, node)
	}
}

// Decode returns the parts of the topic and the metrics, each with its name.
func (s *Sparkplug) Decode(topic string, payload []byte) (any, error) {
	levels := strings.Split(topic, "/")
	if host, ok := strings.CutPrefix(strings.TrimPrefix(topic, "spBv1.0/"), "STATE/"); ok &&
		!strings.Contains(host, "/") {
		return hostState(host, payload), nil
	}
	if len(levels) < 4 || levels[0] != "spBv1.0" || levelsOf[levels[2]] != len(levels) ||
		levels[len(levels)-1] == "" {
		return nil, errors.New("the topic is not spBv1.0/GROUP/TYPE/NODE or spBv1.0/GROUP/TYPE/NODE/DEVICE")
	}
	kind, node, device := levels[2], levels[1]+"/"+levels[3], strings.Join(levels[4:], "")
	raw, err := s.payload(payload)
	// The broker may publish the will message of an old connection after the birth of the next one.
	lateWill := kind == "NDEATH" && s.nodes[node].outlives(bdSeq(raw))
	if kind == "NBIRTH" || kind == "NDEATH" && !lateWill {
		s.forget(node)
	}
	var known *birth
	// Commands come from others, in no order with the node's messages.
	if !strings.HasSuffix(kind, "CMD") && !lateWill {
		if err == nil {
			known, err = s.follow(kind, node, device, raw)
		}
		if err != nil {
			s.forget(node)
		}
	}
	if err != nil {
		return nil, err
	}
	result := map[string]any{
		"group": levels[1], "type": kind, "node": levels[3], "device": device, "seq": raw["seq"],
		"time": millis(raw["timestamp"]), "uuid": raw["uuid"], "body": raw["body"],
	}
	if result["metrics"], err = known.metrics(raw, "", result["time"], new(counter)); err != nil {
		if err = fmt.Errorf("cannot decode %s: %w", kind, err); errors.Is(err, errNoBirth) &&
			strings.HasSuffix(kind, "DATA") {
			err = &NoBirthError{Group: levels[1], Node: levels[3], err: err}
		}
		return nil, err
	}
	return result, nil
}

// hostState reads the JSON of Sparkplug 3, or the text of Sparkplug 2.2.
func hostState(host string, payload []byte) map[string]any {
	result := map[string]any{"type": "STATE", "host": host, "metrics": []any{}}
	var state struct {
		Online    *bool
		Timestamp json.Number
	}
	if text := string(payload); text == "ONLINE" || text == "OFFLINE" {
		result["online"] = text == "ONLINE"
	} else if json.Unmarshal(payload, &state) == nil && state.Online != nil {
		result["online"], result["time"] = *state.Online, millis(state.Timestamp)
	}
	return result
}

// bdSeq returns the number that pairs an NDEATH with its NBIRTH, or nil.
func bdSeq(raw map[string]any) any {
	for _, m := range objects(raw["metrics"]) {
		if m["name"] == "bdSeq" {
			return cmp.Or(m["long_value"], m["int_value"])
		}
	}
	return nil
}

// outlives reports whether an NDEATH with this bdSeq belongs to another connection than the node's NBIRTH.
func (n *edgeNode) outlives(bdSeq any) bool {
	return n != nil && n.bdSeq != nil && bdSeq != nil && n.bdSeq != bdSeq
}

// levelsOf says how many levels the topic of a message type has.
var levelsOf = map[string]int{
	"NBIRTH": 4, "NDATA": 4, "NDEATH": 4, "NCMD": 4, "DBIRTH": 5, "DDATA": 5, "DDEATH": 5, "DCMD": 5,
	"NRECORD": 4, "DRECORD": 5, // Eclipse Tahu and Ignition add these
}

func (s *Sparkplug) payload(payload []byte) (map[string]any, error) {
	schema, err := sparkplugSchema()
	if err != nil {
		return nil, err
	}
	v, err := schema.Decode(payload)
	raw, _ := v.(map[string]any)
	if raw["uuid"] == "SPBV1.0_COMPRESSED" {
		body, _ := raw["body"].([]byte)
		if body, err = inflate(body, cmp.Or(s.MaxDecompressed, DefaultMaxDecompressed)); err != nil {
			return nil, err
		}
		v, err = schema.Decode(body)
		raw, _ = v.(map[string]any)
	}
	return raw, err
}

// follow checks the sequence number, records a birth, and returns the certificate that holds for a message.
func (s *Sparkplug) follow(kind, node, device string, raw map[string]any) (*birth, error) {
	seq, numbered := raw["seq"].(int)
	n := s.nodes[node]
	switch {
	case !numbered && strings.HasSuffix(kind, "RECORD"):
		return nil, nil
	case numbered && kind == "NBIRTH":
		if s.nodes == nil {
			s.nodes = map[string]*edgeNode{}
		}
		n = &edgeNode{bdSeq: bdSeq(raw), births: map[string]*birth{}}
		s.nodes[node] = n
	case n == nil || !numbered || seq != (n.seq+1)%256:
		s.forget(node)
		if strings.HasSuffix(kind, "BIRTH") {
			return newBirth(raw) // it is good for its own metrics
		}
		return nil, nil
	}
	n.seq = seq
	if strings.HasSuffix(kind, "DATA") || strings.HasSuffix(kind, "RECORD") {
		return n.births[device], nil
	}
	if old := n.births[device]; old != nil {
		s.bytes, n.bytes = s.bytes-old.bytes, n.bytes-old.bytes
		delete(n.births, device)
	}
	if kind == "DDEATH" {
		return nil, nil
	}
	b, err := newBirth(raw)
	if err != nil {
		return nil, err
	}
	b.bytes += 4*bytesPerEntry + len(node) + len(device)
	n.births[strings.Clone(device)] = b
	if s.bytes, n.bytes = s.bytes+b.bytes, n.bytes+b.bytes; s.bytes > maxBirthBytes {
		return nil, fmt.Errorf("birth certificates exceed the limit of %d MiB", maxBirthBytes>>20)
	}
	return b, nil
}

func newBirth(raw map[string]any) (*birth, error) {
	b := &birth{names: map[alias]string{}, types: map[string]int{}}
	return b, b.learn(raw, "")
}

func (b *birth) learn(raw map[string]any, prefix string) error {
	for _, m := range objects(raw["metrics"]) {
		name, _ := m["name"].(string)
		if name == "" {
			continue
		}
		if key := (alias{prefix, m["alias"]}); key.number != nil {
			switch other, taken := b.names[key]; {
			case !taken || other == name:
				b.names[key] = name
			case prefix == "":
				return fmt.Errorf("the metrics %.80q and %.80q have the same alias %v", other, name, key.number)
			default:
				b.names[key] = "" // these members need their names
			}
		}
		if name = prefix + name; len(name) > maxNameBytes {
			return errLongName
		}
		if datatype, ok := m["datatype"].(int); ok {
			b.types[name] = datatype
		}
		b.bytes += bytesPerEntry + len(name)
		if template, ok := m["template_value"].(map[string]any); ok {
			if err := b.learn(template, name+"/"); err != nil {
				return err
			}
		}
	}
	return nil
}

const maxNameBytes = 1024

var (
	errLongName = fmt.Errorf("a name exceeds the limit of %d bytes", maxNameBytes)
	errNoBirth  = errors.New("the connector has no birth certificate with it, or has missed a message since " +
		"(see request_rebirth)")
)

// metrics lists the metrics of a payload or a template. The members of a template instance become metrics
// named INSTANCE/MEMBER. A template definition has no readings and is left out.
func (b *birth) metrics(raw map[string]any, prefix string, at any, count *counter) ([]any, error) {
	b = cmp.Or(b, &birth{})
	list := []any{}
	for _, m := range objects(raw["metrics"]) {
		name, _ := m["name"].(string)
		if name == "" {
			name = b.names[alias{prefix, m["alias"]}]
		}
		if name == "" {
			return nil, fmt.Errorf("alias %v has no name: %w", m["alias"], errNoBirth)
		}
		if name = prefix + name; len(name) > maxNameBytes {
			return nil, errLongName
		}
		own := cmp.Or(millis(m["timestamp"]), at)
		if template, ok := m["template_value"].(map[string]any); ok {
			if template["is_definition"] != true {
				members, err := b.metrics(template, name+"/", own, count)
				if err != nil {
					return nil, err
				}
				list = append(list, members...)
			}
			continue
		}
		datatype, _ := m["datatype"].(int)
		metric, err := newMetric(m, cmp.Or(datatype, b.types[name]), count)
		if errors.Is(err, errNoType) && datatype == 0 && b.types[name] == 0 {
			err = fmt.Errorf("%w: %w", err, errNoBirth)
		}
		if err != nil {
			return nil, fmt.Errorf("metric %.120s: %w", name, err)
		}
		metric["name"], metric["time"] = name, own
		list = append(list, metric)
	}
	return list, nil
}

func objects(v any) (all []map[string]any) {
	list, _ := v.([]any)
	for _, item := range list {
		object, _ := item.(map[string]any)
		all = append(all, object)
	}
	return all
}
