package config

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
	"github.com/flotilla-mqtt/flotilla/router"
)

// To has exactly one target.
type To struct {
	// Inserts rows into PostgreSQL.
	Postgres *Postgres `yaml:"postgres"`
	// Inserts rows into MySQL or MariaDB.
	MySQL *MySQL `yaml:"mysql"`
	// Inserts rows into ClickHouse.
	ClickHouse *ClickHouse `yaml:"clickhouse"`
	// Inserts documents into MongoDB.
	MongoDB *MongoDB `yaml:"mongodb"`
	// Publishes to RabbitMQ, or another broker for AMQP 0-9-1.
	AMQP *ToAMQP `yaml:"amqp"`
	// Sends HTTP requests.
	HTTP *HTTP `yaml:"http"`
	// Produces Kafka records.
	Kafka *ToKafka `yaml:"kafka"`
	// Writes points to InfluxDB.
	Influx *Influx `yaml:"influx"`
	// Appends JSON lines to files.
	File *File `yaml:"file"`
	// Publishes to another broker.
	MQTT *ToMQTT `yaml:"mqtt"`
	// Republishes to the Flotilla cluster.
	Cluster *ToCluster `yaml:"cluster"`
	// Discards all messages.
	None *None `yaml:"none"`
}

// target is the keys of one kind of target.
type target interface {
	check(k *checker)
	values() []*rule.Value
}

// UnmarshalYAML also takes the words none and cluster.
func (t *To) UnmarshalYAML(decode func(any) error) error {
	var word string
	switch {
	case decode(&word) != nil:
		type keys To
		return decode((*keys)(t))
	case word == "none":
		t.None = &None{}
	case word == "cluster":
		t.Cluster = &ToCluster{}
	default:
		return fmt.Errorf("to: %q needs keys below it: only none and cluster stand alone", word)
	}
	return nil
}

func (t *To) given() []target {
	all := []target{
		t.Postgres, t.MySQL, t.ClickHouse, t.MongoDB, t.AMQP,
		t.HTTP, t.Kafka, t.Influx, t.File, t.MQTT, t.Cluster, t.None,
	}
	return slices.DeleteFunc(all, func(t target) bool { return reflect.ValueOf(t).IsNil() })
}

// Values are values by name: columns, tags, headers.
type Values map[string]*rule.Value

// Names returns the names in order.
func (v Values) Names() []string { return slices.Sorted(maps.Keys(v)) }

func (v Values) and(more ...*rule.Value) []*rule.Value { return slices.AppendSeq(more, maps.Values(v)) }

// None throws messages away, for measurements.
type None struct{}

func (*None) check(*checker)        {}
func (*None) values() []*rule.Value { return nil }

// Postgres makes a row of each message.
type Postgres struct {
	// The server, as `postgres://USER:PASSWORD@HOST/DATABASE?sslmode=verify-full`. libpq's `sslrootcert`,
	// `sslcert` and `sslkey` also work.
	URL string `yaml:"url"`
	// A file with the URL, instead of `url`.
	URLFile string `yaml:"url_file"`
	// TABLE or SCHEMA.TABLE, which must already exist. Names are case-sensitive.
	Table *rule.Value `yaml:"table"`
	// A value for each column. `nil` becomes NULL, and the server converts other values to the column's type. In
	// `json` and `jsonb`, `nan` and `inf` become `null`. `jsonb` cannot hold `\u0000`, which becomes U+FFFD.
	Row Values `yaml:"row"`
	// The columns of the unique key that identifies a message, such as `[device, at]`. For an upsert, the key must
	// not be deferrable or partial.
	Conflict []string `yaml:"conflict"`
	// Keeps only the newest row for each key in `conflict`.
	Upsert *Upsert `yaml:"upsert"`
}

func (p *Postgres) values() []*rule.Value { return p.Row.and(p.Table) }

func (p *Postgres) check(k *checker) {
	p.URL = k.url("to.postgres", p.URL, p.URLFile)
	k.need(p.Table != nil, "to.postgres.table is missing")
	checkRow(k, "to.postgres", p.Row, p.Conflict, p.Upsert)
}

// HTTP sends a request for each message or batch.
type HTTP struct {
	Web `yaml:",inline"`
	// A file with a bearer token.
	BearerFile string `yaml:"bearer_file"`
	// POST, PUT or PATCH.
	Method string `yaml:"method"`
	// Text to append to the URL's path. A `?` in it is percent-encoded.
	Path *rule.Value `yaml:"path"`
	// Parameters to add to the URL's query string, such as `{device: "=levels[1]"}`.
	Query Values `yaml:"query"`
	// The request's headers. A request that is neither batched nor a CloudEvent also carries the percent-encoded
	// headers `flotilla-id` and `flotilla-topic`.
	Headers Values `yaml:"headers"`
	// A file for each header whose value is a secret.
	HeaderFiles map[string]string `yaml:"header_files"`
	// Replaces the payload. A string is sent unchanged unless the request is batched, and any other value as JSON.
	Body *rule.Value `yaml:"body"`
	// Sends each batch as one JSON array, whose elements have the format of the `file` target's lines.
	Batched bool `yaml:"batched"`
	// Sends CloudEvents, whose subject is the topic.
	CloudEvents *CloudEvents `yaml:"cloudevents"`
	// Treats a 2xx response that contains an HTML page as success.
	AcceptHTML bool `yaml:"accept_html"`
	// Additional status codes that mean success, such as `[302]` for Google Apps Script.
	AcceptStatus []int `yaml:"accept_status"`
	// Obtains tokens with the client credentials grant.
	OAuth2 *OAuth2 `yaml:"oauth2"`
}

// CloudEvents wraps messages as CloudEvents 1.0.
type CloudEvents struct {
	// The content mode: binary, structured or batched.
	Mode string `yaml:"mode"`
	// The event's type.
	Type *rule.Value `yaml:"type"`
	// The event's source, by default `/flotilla/NAME`. It is percent-encoded where a URI requires it.
	Source *rule.Value `yaml:"source"`
}

func (h *HTTP) values() []*rule.Value {
	events := cmp.Or(h.CloudEvents, &CloudEvents{})
	return h.Headers.and(h.Query.and(h.Path, h.Body, events.Type, events.Source)...)
}

var headerPattern = regexp.MustCompile(`^[a-zA-Z0-9_.-]+$`)

func (h *HTTP) check(k *checker) {
	h.Web.check(k, "to.http")
	h.authorize(k, "to.http.bearer_file", "Bearer", h.BearerFile)
	h.checkOAuth2(k)
	h.Method = cmp.Or(h.Method, "POST")
	k.oneOf("to.http.method", h.Method, "POST", "PUT", "PATCH")
	if e := h.CloudEvents; e != nil {
		if h.Batched {
			e.Mode = cmp.Or(e.Mode, "batched")
			k.need(e.Mode == "batched", "to.http.batched cannot be combined with cloudevents.mode %s", e.Mode)
		}
		e.Mode = cmp.Or(e.Mode, "binary")
		h.Batched = e.Mode == "batched"
		k.oneOf("to.http.cloudevents.mode", e.Mode, "binary", "structured", "batched")
		k.need(e.Type != nil, "to.http.cloudevents.type is missing")
	}
	secret := slices.Sorted(maps.Keys(h.HeaderFiles))
	for _, name := range secret {
		h.Secrets[name] = k.word("to.http.header_files", h.HeaderFiles[name])
	}
	for _, name := range append(secret, h.Headers.Names()...) {
		ok := headerPattern.MatchString(name) && !strings.EqualFold(name, "host")
		k.need(ok, "to.http: %q cannot be set as a header", name)
	}
	for _, v := range h.Headers.and(h.Query.and(h.Path)...) {
		_, constant := v.Constant()
		k.need(v == nil || constant || !h.Batched,
			"to.http: path, query and headers cannot be expressions in a batched request")
	}
	for _, status := range h.AcceptStatus {
		k.need(status >= 300 && status < 500, "to.http.accept_status: %d is not 300 to 499", status)
	}
}

// Influx makes a point of each message. Database is for version 1, Bucket for the later ones.
type Influx struct {
	Web `yaml:",inline"`
	// The database, for InfluxDB 1.
	Database string `yaml:"database"`
	// The retention policy, for InfluxDB 1.
	RetentionPolicy string `yaml:"retention_policy"`
	// The organization, for InfluxDB 2 and 3.
	Org string `yaml:"org"`
	// The bucket, for InfluxDB 2 and 3.
	Bucket string `yaml:"bucket"`
	// A file with the token, for InfluxDB 2 and 3.
	TokenFile string `yaml:"token_file"`
	// The point's measurement.
	Measurement *rule.Value `yaml:"measurement"`
	// The point's tags. Values that are `nil` are omitted.
	Tags Values `yaml:"tags"`
	// The point's fields, which add to or override those of `all_fields`. Values that are `nil` are omitted. A
	// point needs at least one field.
	Fields Values `yaml:"fields"`
	// A map, such as `=payload` or `=item`, whose values become fields unless they are `nil`. Nested names are
	// joined with `_`, so `{"ENERGY": {"Power": [5, 7]}}` produces `ENERGY_Power_0` and `ENERGY_Power_1`.
	// `except`, `integers` and `floats` take these flattened names. A message becomes a dead letter if two values
	// flatten to the same name, a field is named `time`, a value is binary, a name is longer than 256 bytes, or
	// there are more than 10,000 fields.
	AllFields *rule.Value `yaml:"all_fields"`
	// Names to omit from `all_fields`, including everything nested under them.
	Except []string `yaml:"except"`
	// The fields to write as integers. All other numbers are written as floats. An integer that would lose
	// precision as a float makes the message a dead letter.
	Integers []string `yaml:"integers"`
	// The fields that must be numeric. `"21.5"` is converted, and `"n/a"` makes the message a dead letter instead
	// of creating a string field.
	Floats []string `yaml:"floats"`
	// A time, or an RFC 3339 string with a time zone. The default, `=time`, gets nanoseconds derived
	// from the message's ID, so the points of one millisecond and the `each` items do not overwrite each other.
	Time *rule.Value `yaml:"time"`
}

func (x *Influx) values() []*rule.Value {
	return x.Tags.and(x.Fields.and(x.Measurement, x.Time, x.AllFields)...)
}

func (x *Influx) check(k *checker) {
	x.Web.check(k, "to.influx")
	x.authorize(k, "to.influx.token_file", "Token", x.TokenFile)
	k.need(x.Database != "" && x.Org+x.Bucket == "" || x.Bucket != "" && x.Database+x.RetentionPolicy == "",
		"to.influx: give database (version 1), or org and bucket (versions 2 and 3)")
	k.need(x.Measurement != nil, "to.influx.measurement is missing")
	all := x.AllFields != nil
	_, constant := x.AllFields.Constant()
	k.need(!constant, "to.influx.all_fields: give an expression, such as =payload")
	k.need(all || len(x.Except) == 0, "to.influx.except needs all_fields")
	k.need(all || len(x.Fields) > 0, "to.influx.fields is missing")
	k.need(x.Fields["time"] == nil && x.Tags["time"] == nil, "to.influx: no field or tag can be named time")
	for _, name := range x.Integers {
		k.need(all || x.Fields[name] != nil, "to.influx.integers: %q is not one of the fields", name)
	}
	for _, name := range x.Floats {
		k.need(all || x.Fields[name] != nil, "to.influx.floats: %q is not one of the fields", name)
		k.need(!slices.Contains(x.Integers, name), "to.influx.floats: %q is also listed in integers", name)
	}
}

// ToKafka makes a record of each message.
type ToKafka struct {
	Kafka `yaml:",inline"`
	// The Kafka topic, which is created if the brokers allow auto-creation. For a topic from an expression, the
	// connector waits up to 15 s for it to appear, but no longer than half of `timeout`.
	Topic *rule.Value `yaml:"topic"`
	// The record's key, by default the MQTT topic.
	Key *rule.Value `yaml:"key"`
	// The record's value, by default the payload. A string is sent unchanged, and any other value as JSON.
	Body *rule.Value `yaml:"body"`
	// The record's timestamp, such as `=time`. If it is unset or `nil`, the send time is used. Kafka's retention
	// uses this timestamp: an old record may be deleted immediately, and a future one keeps its segment from being
	// deleted. If the topic rejects the timestamp, the message becomes a dead letter.
	Time *rule.Value `yaml:"time"`
	// The maximum record size.
	MaxBytes Size `yaml:"max_bytes"`
	// The codec: none, gzip, snappy, lz4 or zstd. Azure Event Hubs requires `none`.
	Compression string `yaml:"compression"`
}

func (t *ToKafka) values() []*rule.Value { return []*rule.Value{t.Topic, t.Key, t.Body, t.Time} }

func (t *ToKafka) check(k *checker) {
	t.Kafka.check(k, "to.kafka")
	k.need(t.Topic != nil, "to.kafka.topic is missing")
	if topic, ok := t.Topic.Constant(); ok {
		k.add("to.kafka.topic", CheckKafkaTopic(topic))
	}
	_, constant := t.Time.Constant()
	k.need(t.Time == nil || !constant, "to.kafka.time: give an expression, such as =time")
	t.Compression = cmp.Or(t.Compression, "snappy")
	k.oneOf("to.kafka.compression", t.Compression, "none", "gzip", "snappy", "lz4", "zstd")
	t.MaxBytes = cmp.Or(t.MaxBytes, 1_000_000)
	k.need(t.MaxBytes >= 1<<10 && t.MaxBytes <= 64<<20, "to.kafka.max_bytes: give 1KiB to 64MiB")
}

// File writes a line of JSON for each message.
type File struct {
	// The directory for the files, which are named `NAME-TIME-RANDOM.jsonl`.
	Dir string `yaml:"dir"`
	// A subdirectory of `dir`.
	Path *rule.Value `yaml:"path"`
	// The whole line. It is always encoded as JSON, so a string is quoted. The default is an object with `id`,
	// `time`, `topic`, `client`, `user`, and either `payload` or `payload_base64`.
	Body *rule.Value `yaml:"body"`
	// The size at which the connector starts a new file.
	MaxBytes Size `yaml:"max_bytes"`
	// The age at which the connector starts a new file.
	MaxAge Duration `yaml:"max_age"`
}

func (f *File) values() []*rule.Value { return []*rule.Value{f.Path, f.Body} }

func (f *File) check(k *checker) {
	k.need(f.Dir != "" && f.Dir[0] != '=', "to.file.dir: give a directory; an expression belongs into path")
	f.Dir = k.path(f.Dir)
	f.MaxBytes, f.MaxAge = cmp.Or(f.MaxBytes, 128<<20), cmp.Or(f.MaxAge, Duration(time.Hour))
}

// Publish is what a broker gets. Each key that is not set stays as it is in the message.
type Publish struct {
	// The topic, by default the original one.
	Topic *rule.Value `yaml:"topic"`
	// Replaces the payload. A string is sent unchanged, and any other value as JSON.
	Body *rule.Value `yaml:"body"`
	// Sets or clears the retain flag. If unset, the message keeps the flag that the connector received. If the
	// broker does not support retained messages, `true` puts the connector into the state `refused`, and with the
	// key unset each message that has the flag becomes a dead letter.
	Retain *bool `yaml:"retain"`
}

func (p *Publish) values() []*rule.Value { return []*rule.Value{p.Topic, p.Body} }

func (p *Publish) check(k *checker, key string) {
	if topic, ok := p.Topic.Constant(); ok {
		k.add(key+".topic", router.CheckTopic([]byte(topic), 0, 0))
	}
}

// ToMQTT publishes to another broker.
type ToMQTT struct {
	Broker  `yaml:",inline"`
	Publish `yaml:",inline"`
	// A larger packet becomes a dead letter. Set this for MQTT 3.1.1, where a broker closes the connection without
	// giving a reason.
	MaxBytes Size `yaml:"max_bytes"`
	// A fixed client ID instead of a random one. A broker allows one connection per client ID, so this needs one
	// session, one instance, and different IDs for the two directions of a bridge. `dead replay` and `check
	// --online` may log in with it, which briefly disconnects a running connector.
	ClientID string `yaml:"client_id"`
}

func (t *ToMQTT) check(k *checker) {
	t.Broker.check(k, "to.mqtt")
	t.Publish.check(k, "to.mqtt")
}

// ToCluster publishes to the cluster, at once or after a delay.
type ToCluster struct {
	Publish `yaml:",inline"`
	// Delays the publish by whole seconds, at most `mqtt.max_session_expiry`. A delayed message is limited to 56
	// KiB and may be published out of order. Until it is due, it is the will of a temporary session, which counts
	// toward the tenant's `quota.sessions` but is not one of the connector's `sessions`.
	Delay Duration `yaml:"delay"`
}

func (t *ToCluster) check(k *checker) {
	t.Publish.check(k, "to.cluster")
	if t.Delay != 0 {
		k.seconds("to.cluster.delay", t.Delay)
	}
}
