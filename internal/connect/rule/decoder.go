package rule

import (
	"sync"

	"github.com/flotilla-mqtt/flotilla/internal/connect/decode"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
)

// The binary formats, which need a Decoder.
const (
	FormatCBOR        Format = "cbor"
	FormatMessagePack Format = "msgpack"
	FormatProtobuf    Format = "protobuf"
	FormatSparkplug   Format = "sparkplug"
)

// Decoder makes the Inputs of one connector.
type Decoder struct {
	// MaxDecompressed says that payloads are gzip, and bounds their size afterwards. 0 is no compression.
	MaxDecompressed int64
	// MaxSparkplug bounds the size of a compressed Sparkplug payload after decompression. 0 is the default.
	MaxSparkplug int64
	// Protobuf is the schema for FormatProtobuf.
	Protobuf *decode.Protobuf

	mu        sync.Mutex
	sparkplug decode.Sparkplug
}

// Reset forgets what earlier messages have said, since the next one may not be their successor.
func (d *Decoder) Reset() {
	if d != nil {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.sparkplug.Reset()
	}
}

// Input prepares a message. A nil Decoder is good for JSON, text and bytes.
func (d *Decoder) Input(m *message.Message, format Format) *Input {
	in := NewInput(m, format)
	if d == nil {
		return in
	}
	if d.MaxDecompressed > 0 {
		in.data = sync.OnceValues(func() ([]byte, error) {
			data, err := decode.Gunzip(m.Payload, d.MaxDecompressed)
			in.size = max(in.size, len(data))
			in.scope.steps += stepsPerByte * len(data) // for the expression that is running
			return data, err
		})
	}
	switch format {
	case FormatCBOR:
		in.binary = decode.CBOR
	case FormatMessagePack:
		in.binary = decode.MessagePack
	case FormatProtobuf:
		in.binary = d.Protobuf.Decode
	case FormatSparkplug:
		in.binary = func(data []byte) (any, error) { return d.sparkplug.Decode(m.Topic, data) }
		d.mu.Lock()
		defer d.mu.Unlock()
		d.sparkplug.MaxDecompressed = d.MaxSparkplug
		// A birth certificate and a sequence number count even if where skips their message.
		_, _ = in.scope.payload()
	}
	if in.binary != nil || d.MaxDecompressed > 0 {
		in.Message = withoutContentType(m)
	}
	return in
}

// withoutContentType copies a message whose target gets something other than the original payload.
func withoutContentType(m *message.Message) *message.Message {
	other := *m
	other.Props.ContentType, other.Props.PayloadIsUTF8 = "", false
	return &other
}
