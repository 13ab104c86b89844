package mongodb

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
)

// These are limits of the server.
const (
	maxDocumentBytes  = 16 << 20
	maxDepth          = 100
	maxNamespaceBytes = 255
)

type document struct {
	collection, id string
	encoded        bson.Raw
	// pattern is what all deliveries of the message share: the document, with undefined for each rule.Arrival.
	pattern bson.Raw
	// variant says that the id includes a hash of the pattern.
	variant bool
}

func (d *document) MarshalJSON() ([]byte, error) {
	text, err := bson.MarshalExtJSON(d.encoded, false, false)
	if err != nil {
		return nil, err
	}
	return rule.JSON(map[string]any{"collection": d.collection, "document": json.RawMessage(text)})
}

func (s *Sink) checkCollection(name string) error {
	if name == "" || name[0] == '.' || len(s.keys.Database)+1+len(name) > maxNamespaceBytes ||
		strings.ContainsAny(name, "$\x00") || strings.HasPrefix(name, "system.") || !utf8.ValidString(name) {
		return fmt.Errorf("%.80q cannot be the name of a collection", name)
	}
	return nil
}

// documentID extends an ID that is not a UUIDv7. It may be a device's counter, and a different message with the
// same number must not pass for a redelivery.
func (s *Sink) documentID(m *message.Message) string {
	if _, unique := message.TimeOf(m.ID); unique {
		return m.ID
	}
	if !sameSlice(m.Payload, s.hashed) { // the items of each share one payload
		s.hashed, s.hash = m.Payload, sha256.Sum256(m.Payload)
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %x", m.Client, m.Topic, s.hash))
	return fmt.Sprintf("%s:%x", m.ID, sum[:12])
}

func sameSlice(a, b []byte) bool { return len(a) > 0 && len(a) == len(b) && &a[0] == &b[0] }

// Render encodes the document.
func (s *Sink) Render(in *rule.Input) (_ any, err error) {
	d := &document{id: s.documentID(in.Message)}
	if d.collection, err = s.keys.Collection.Name(in, ""); err != nil {
		return nil, err
	}
	if err = s.checkCollection(d.collection); err != nil {
		return nil, err
	}
	fields, err := s.allFields(in)
	if err != nil {
		return nil, err
	}
	var masked map[string]any
	if _, fixed := message.TimeOf(in.ID); !fixed {
		masked = maps.Clone(s.keys.AllFields.MaskArrival(in, fields).(map[string]any))
	}
	for _, name := range s.fields {
		if fields[name], err = s.keys.Document[name].Eval(in); err != nil {
			return nil, err
		}
		if masked != nil {
			masked[name] = s.keys.Document[name].MaskArrival(in, fields[name])
		}
	}
	d.encoded, err = encode(d.id, fields)
	if d.pattern = d.encoded; err == nil && masked != nil {
		d.pattern, err = encode(d.id, masked)
	}
	return d, err
}

func encode(id string, fields map[string]any) (bson.Raw, error) {
	all, err := appendFields(bson.D{{Key: "_id", Value: id}}, fields, 1)
	if err != nil {
		return nil, err
	}
	return marshal(all)
}

func marshal(fields bson.D) (bson.Raw, error) {
	encoded, err := bson.Marshal(fields)
	if len(encoded) > maxDocumentBytes {
		return nil, fmt.Errorf("the document has %d bytes, and MongoDB's limit is 16 MiB", len(encoded))
	}
	return encoded, err
}

// allFields returns a map that the caller may change.
func (s *Sink) allFields(in *rule.Input) (map[string]any, error) {
	v, err := s.keys.AllFields.Eval(in)
	if raw, ok := v.(rule.Raw); ok {
		v, err = raw.Decode()
	}
	given, isMap := v.(map[string]any)
	switch _, hasID := given["_id"]; {
	case err != nil:
		return nil, err
	case !isMap && s.keys.AllFields != nil:
		return nil, fmt.Errorf("all_fields needs a map, not %T", v)
	case hasID:
		return nil, errors.New("all_fields has _id, which is reserved for the message ID")
	}
	fields := make(map[string]any, len(given)+len(s.fields))
	maps.Copy(fields, given)
	return fields, nil
}

func appendFields(to bson.D, fields map[string]any, depth int) (bson.D, error) {
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if !utf8.ValidString(name) || strings.Contains(name, "\x00") {
			return nil, fmt.Errorf("%.40q cannot be the name of a field", name)
		}
		v, err := convert(fields[name], depth)
		if err != nil && depth == 1 {
			err = fmt.Errorf("field %.40s: %w", name, err)
		}
		if err != nil {
			return nil, err
		}
		to = append(to, bson.E{Key: name, Value: v})
	}
	return to, nil
}

// convert never reads a payload as Extended JSON, so a key such as $date has no special meaning.
func convert(v any, depth int) (_ any, err error) {
	if depth > maxDepth {
		return nil, fmt.Errorf("the value is nested more than %d levels deep", maxDepth)
	}
	switch v := v.(type) {
	case nil, bool, int, int64, float64, []byte, time.Time:
		return v, nil
	case rule.Arrival:
		return bson.Undefined{}, nil
	case string:
		if !utf8.ValidString(v) {
			return []byte(v), nil
		}
		return v, nil
	case json.Number:
		if n, err := v.Int64(); err == nil { // an int has only 32 bits on some platforms
			return n, nil
		}
		if f, ok := printedDouble(v); ok {
			return f, nil
		}
		return decimal(string(v))
	case rule.Raw:
		if decoded, err := v.Decode(); err == nil {
			return convert(decoded, depth)
		}
		return convert(string(v), depth)
	case map[string]any:
		return appendFields(make(bson.D, 0, len(v)), v, depth+1)
	case []any:
		list := make(bson.A, len(v))
		for i := 0; i < len(v) && err == nil; i++ {
			list[i], err = convert(v[i], depth+1)
		}
		return list, err
	default:
		text, err := rule.JSON(v)
		if err != nil {
			return nil, err
		}
		return convert(rule.Raw(text), depth)
	}
}

// printedDouble recognizes a double with more digits than it needs, such as 0.10000000000000001 from C's %.17g.
func printedDouble(n json.Number) (float64, bool) {
	digits := func(text string) string {
		mantissa, _, _ := strings.Cut(strings.ToLower(text), "e")
		return strings.TrimLeft(strings.Replace(mantissa, ".", "", 1), "-0")
	}
	f, err := n.Float64()
	given := digits(string(n))
	return f, err == nil && !rule.IsInteger(n) && given == digits(strconv.FormatFloat(f, 'e', len(given)-1, 64))
}

// decimal bounds the digits and the exponent, and so the work of the parser.
func decimal(text string) (any, error) {
	if _, exponent, _ := strings.Cut(strings.ToLower(text), "e"); len(text) <= 100 && len(exponent) <= 5 {
		if n, err := bson.ParseDecimal128(text); err == nil {
			return n, nil
		}
	}
	return nil, fmt.Errorf("%.40s would be rounded", text)
}
