package rule

import (
	"errors"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/expr-lang/expr/vm"

	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
)

// Format says what the name payload stands for.
type Format string

// The formats of payloads.
const (
	FormatJSON  Format = "json"
	FormatText  Format = "text"
	FormatBytes Format = "bytes"
)

// scope has the names that an expression sees.
type scope struct {
	Topic   string         `expr:"topic"`
	Levels  []string       `expr:"levels"`
	Payload any            `expr:"payload"`
	ID      string         `expr:"id"`
	Time    time.Time      `expr:"time"`
	Client  string         `expr:"client"`
	User    map[string]any `expr:"user"`

	Username   any        `expr:"username"` // text, or nil
	QoS        int        `expr:"qos"`
	Retain     bool       `expr:"retain"`
	Properties properties `expr:"properties"`
	Item       any        `expr:"item"`
	Index      int        `expr:"index"`

	steps int // left to the expression that runs
	// Payload is decoded by the first call of payload.
	decode    func() (any, error)
	decodeErr error
}

func (s *scope) payload() (any, error) {
	if s.decode != nil {
		s.Payload, s.decodeErr = s.decode()
		s.decode = nil
	}
	return s.Payload, s.decodeErr
}

// Input is one message for all expressions of a rule. The payload is decoded once, and only on demand.
type Input struct {
	*message.Message
	format  Format
	scope   scope
	machine vm.VM

	size   int                       // of the payload, for the budget
	data   func() ([]byte, error)    // decompresses the payload, if it is set
	binary func([]byte) (any, error) // decodes a binary format, if it is set
	item   *item
}

// NewInput prepares a message.
func NewInput(m *message.Message, format Format) *Input {
	known := scope{Topic: m.Topic, ID: m.ID, Time: m.Time, Client: m.Client}
	known.QoS, known.Retain, known.Properties = int(m.QoS), m.Retain, propertiesOf(m)
	if m.Username != "" {
		known.Username = m.Username
	}
	in := &Input{Message: m, format: format, scope: known, size: len(m.Payload)}
	in.scope.decode = in.decode
	return in
}

func (in *Input) provide(used names) {
	if used["levels"] && in.scope.Levels == nil {
		in.scope.Levels = strings.Split(in.Topic, "/")
	}
	if used["user"] && in.scope.User == nil {
		in.scope.User = in.User()
	}
}

func (in *Input) budget() int { return baseSteps + stepsPerByte*in.size }

// plain returns the payload, decompressed if need be.
func (in *Input) plain() ([]byte, error) {
	if in.data == nil {
		return in.Payload, nil
	}
	return in.data()
}

func (in *Input) decode() (any, error) {
	switch data, err := in.plain(); {
	case err != nil:
		return nil, err
	case in.binary != nil:
		return in.binary(data)
	case in.format == FormatBytes:
		return data, nil
	case in.format != FormatText:
		return Raw(data).Decode()
	case !utf8.Valid(data):
		return nil, errors.New("the payload is not UTF-8 text")
	default:
		return string(data), nil
	}
}

// whole is the payload for a rule that does not look inside.
func (in *Input) whole() (any, error) {
	data, err := in.plain()
	if err == nil {
		err = in.spend(len(data) / bytesPerStep)
	}
	switch {
	case err != nil:
		return nil, err
	case in.binary != nil || in.format == FormatText || in.format == FormatBytes:
		return in.scope.payload()
	default:
		return Raw(data), nil
	}
}

// properties are those of MQTT 5. One that the message lacks is nil.
type properties struct {
	ContentType     any  `expr:"content_type" json:"content_type,omitempty"`
	ResponseTopic   any  `expr:"response_topic" json:"response_topic,omitempty"`
	CorrelationData any  `expr:"correlation_data" json:"correlation_data,omitempty"`
	UTF8            bool `expr:"payload_is_utf8" json:"payload_is_utf8,omitempty"`
}

func propertiesOf(m *message.Message) properties {
	p := properties{UTF8: m.Props.PayloadIsUTF8}
	if m.Props.ContentType != "" {
		p.ContentType = m.Props.ContentType
	}
	if m.Props.ResponseTopic != "" {
		p.ResponseTopic = m.Props.ResponseTopic
	}
	if len(m.Props.Correlation) > 0 {
		p.CorrelationData = m.Props.Correlation
	}
	return p
}
