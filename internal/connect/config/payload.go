package config

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"sync"

	"github.com/flotilla-mqtt/flotilla/internal/connect/decode"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
)

// Decoding has the keys of a connector that say how a payload becomes records.
type Decoding struct {
	// With `gzip`, the connector decompresses every payload before decoding it. A payload that is not gzip becomes
	// a dead letter.
	Decompress string `yaml:"decompress"`
	// The maximum size of a decompressed payload, including Sparkplug B payloads. A batch can hold
	// `batch.messages` payloads of this size.
	MaxDecompressed Size `yaml:"max_decompressed"`
	// The schema for `payload: protobuf`.
	Protobuf *Protobuf `yaml:"protobuf"`
	// After Sparkplug data with an unknown alias, publishes `Node Control/Rebirth` to `spBv1.0/GROUP/NCMD/NODE`
	// and logs `connector.rebirth_requested`. If data keeps arriving without a birth certificate, the connector
	// repeats the request after 5 seconds, and doubles that interval up to 5 minutes.
	RequestRebirth bool `yaml:"request_rebirth"`
	// A list of up to 10,000 items. The target gets one record for each. Together, the items get four times the
	// evaluation budget of a single expression.
	Each *rule.Value `yaml:"each"`

	Decoder *rule.Decoder `yaml:"-"`
}

// Protobuf names the message type of the payloads.
type Protobuf struct {
	// A `.proto` file; `protoc` is not needed. The connector reloads when this file or one of its imports changes.
	Schema string `yaml:"schema"`
	// The fully qualified name of a message type in that file or its imports, such as `example.Report`.
	Message string `yaml:"message"`
	// Directories to search for imports, after the schema's own directory. `google/protobuf` is built in.
	ImportPaths []string `yaml:"import_paths"`
	// Skips fields that are not in the schema. By default, an unknown field makes the message a dead letter, so
	// that no data is dropped silently.
	IgnoreUnknown bool `yaml:"ignore_unknown"`
}

func (c *Connector) checkPayload(k *checker) {
	k.oneOf("payload", string(c.Payload), "json", "text", "bytes", "cbor", "msgpack", "protobuf", "sparkplug")
	c.Decoder = &rule.Decoder{}
	if c.Decompress != "" {
		k.oneOf("decompress", c.Decompress, "gzip")
		c.Decoder.MaxDecompressed = int64(cmp.Or(c.MaxDecompressed, decode.DefaultMaxDecompressed))
	}
	sparkplug := c.Payload == rule.FormatSparkplug
	k.need(c.MaxDecompressed <= 256<<20, "max_decompressed: give at most 256MiB")
	k.need(c.Decompress != "" || sparkplug || c.MaxDecompressed == 0,
		"max_decompressed needs decompress, or payload: sparkplug")
	k.need(sparkplug || !c.RequestRebirth, "request_rebirth needs payload: sparkplug")
	wanted := c.Payload == rule.FormatProtobuf
	if k.need(wanted == (c.Protobuf != nil), "payload: protobuf and the key protobuf need each other") && wanted {
		c.Decoder.Protobuf = c.Protobuf.compile(k)
	}
	if sparkplug {
		c.Decoder.MaxSparkplug = int64(c.MaxDecompressed)
		k.need(c.From.MQTT != nil && !c.From.MQTT.Share && !c.Retained, "payload: sparkplug needs from.mqtt "+
			"without share and retained: one session must see all messages of an edge node, in order")
		k.need(c.MaxDeadPerMinute == 0, "payload: sparkplug needs max_dead_per_minute: 0, or data "+
			"without a birth certificate would stop the connector before the next certificate arrives")
		k.need(c.Decompress == "", "decompress cannot be combined with payload: sparkplug, which detects compression")
	}
}

// checkNames refuses the names that would have a made-up value in this connector.
func (c *Connector) checkNames(k *checker) {
	k.need(c.Retained || !c.Uses("retain"), "retain: the source clears the flag unless retained is true")
	k.need(c.From.Kafka == nil || !c.Uses("qos"), "qos: Kafka has no QoS")
	k.need(c.From.AMQP == nil || !c.Uses("qos"), "qos: AMQP has no QoS")
	k.need(c.From.Shared() || !c.Uses("username"), "username: this source does not identify the publisher")
	old := c.From.Kafka != nil || c.From.AMQP != nil || c.From.MQTT != nil && c.From.MQTT.Old()
	k.need(!old || !c.Uses("properties"), "properties: this source has no MQTT 5 properties")
	_, constant := c.Each.Constant()
	k.need(!constant, "each: give a list, or an expression that begins with =")
	for _, name := range []string{"item", "index"} {
		k.need(c.Each != nil || !c.Uses(name), "%s needs the key each", name)
		k.need(c.Each == nil || !c.Where.Uses(name) && !c.Each.Uses(name),
			"%s exists only below to: choose items with filter() in each", name)
	}
}

// compile makes the schema and its imports a part of the digest, so that a change reloads the connector.
func (p *Protobuf) compile(k *checker) *decode.Protobuf {
	if !k.need(p.Schema != "" && p.Message != "", "protobuf: give schema and message") {
		return nil
	}
	var mu sync.Mutex
	texts, done := map[string][]byte{}, false
	read := func(name string) (text []byte, err error) {
		mu.Lock()
		defer mu.Unlock()
		if done { // the compiler does not wait for its goroutines after an error
			return nil, fs.ErrClosed
		}
		for _, dir := range append([]string{filepath.Dir(p.Schema)}, p.ImportPaths...) {
			text, err = textfile.Read(k.loader.watch(k.path(filepath.Join(dir, name))), maxFileBytes)
			if !errors.Is(err, fs.ErrNotExist) {
				break
			}
		}
		texts[name] = text
		return text, err
	}
	schema, err := decode.NewProtobuf(filepath.Base(p.Schema), p.Message, read)
	mu.Lock()
	defer mu.Unlock()
	done = true
	if k.add("protobuf.schema", err); err != nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		k.note(texts[name])
	}
	schema.IgnoreUnknown = p.IgnoreUnknown
	return schema
}
