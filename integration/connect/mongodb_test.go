package connect

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// mongoDB is a replica set of one member that requires a login. The user flotilla may write the database plant.
type mongoDB struct {
	*process
	addr, dir string
	client    *mongo.Client
}

func startMongoDB(t *testing.T) *mongoDB {
	server, err := exec.LookPath("mongod")
	if err != nil {
		harness.Need(t, fmt.Errorf("%w (conda-forge package mongodb)", err))
	}
	addr, port := freeAddr(t)
	s := &mongoDB{addr: addr, dir: t.TempDir()}
	write(t, s.dir+"/password", "se/c@r+e%t\n")
	must(t, os.WriteFile(s.dir+"/members", []byte("sharedkey"), 0o600))
	harness.WriteCertificate(t, s.dir+"/ca.pem", s.dir+"/cert.pem", s.dir+"/key.pem")
	cert, err := os.ReadFile(s.dir + "/cert.pem")
	must(t, err)
	key, err := os.ReadFile(s.dir + "/key.pem")
	must(t, err)
	s.login(t, "")
	s.process = &process{ready: func(ctx context.Context) error { return s.client.Ping(ctx, nil) }, argv: []string{
		server, "--bind_ip", "127.0.0.1", "--port", port, "--nounixsocket", "--dbpath", t.TempDir(), "--quiet",
		"--replSet", "test", "--keyFile", s.dir + "/members", "--wiredTigerCacheSizeGB", "0.5",
		"--setParameter", "enableTestCommands=1", "--tlsMode", "allowTLS", "--tlsCAFile", s.dir + "/ca.pem",
		"--tlsCertificateKeyFile", write(t, s.dir+"/both.pem", string(cert)+string(key)),
		"--tlsAllowConnectionsWithoutCertificates",
	}}
	s.run(t)
	s.command(t, "admin", `{"replSetInitiate": {"_id": "test", "members": [{"_id": 0, "host": "`+addr+`"}]}}`)
	eventually(t, "true", func() any { return s.command(t, "admin", `{"hello": 1}`).Lookup("isWritablePrimary") })
	s.command(t, "admin", `{"createUser": "root", "pwd": "secret", "roles": ["root"]}`)
	s.login(t, "root:secret@")
	s.addUser(t, "flotilla", "readWrite")
	return s
}

func (s *mongoDB) login(t *testing.T, user string) {
	client, err := mongo.Connect(options.Client().ApplyURI("mongodb://" + user + s.addr).SetDirect(true))
	must(t, err)
	s.client = client
	t.Cleanup(func() { _ = client.Disconnect(t.Context()) })
}

func (s *mongoDB) addUser(t *testing.T, name, role string) {
	s.command(t, "admin",
		fmt.Sprintf(`{"createUser": %q, "pwd": "se/c@r+e%%t", "roles": [{"role": %q, "db": "plant"}]}`, name, role))
}

func (s *mongoDB) command(t *testing.T, database, text string) bson.Raw {
	t.Helper()
	var command bson.D
	must(t, bson.UnmarshalExtJSON([]byte(text), false, &command))
	reply, err := s.client.Database(database).RunCommand(t.Context(), command).Raw()
	must(t, err)
	return reply
}

func (s *mongoDB) target(addr, user, keys string) string {
	return fmt.Sprintf("{mongodb: {url: 'mongodb://%s/?directConnection=true', username: %s, "+
		"password_file: %s/password, database: plant, %s}}", addr, user, s.dir, keys)
}

func (l *lane) toMongoDB(t *testing.T) {
	s := startMongoDB(t)
	s.command(t, "plant", `{"create": "t", "validator": {"n": {"$type": "number"}}}`)
	l.to = s.target(l.through(t, s.addr), "flotilla",
		"collection: t, document: {at: =time, n: =payload.n, body: =payload}")
	l.rejecting = strings.Replace(l.to, "=payload.n", ifPoisoned(`"text"`, "payload.n"), 1)
	l.server, l.crash = s.process, s.crash
	l.read = func(ctx context.Context) (all []arrival, err error) {
		cursor, err := s.client.Database("plant").Collection("t").Find(ctx, bson.M{},
			options.Find().SetProjection(bson.M{"n": "$body.n", "id": "$_id"}))
		if err == nil {
			err = cursor.All(ctx, &all)
		}
		return all, err
	}
}

func TestMongoDB(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	s := startMongoDB(t)
	to := func(t *testing.T, keys string) direct { return directTarget(t, s.target(s.addr, "flotilla", keys)) }

	t.Run("values", func(t *testing.T) {
		d := to(t, "collection: values, all_fields: =payload, document: {at: =time}, tls: {ca: "+s.dir+"/ca.pem}")
		const payload = `{"big": 18446744073709551615, "list": [1.5, null], "n": 9007199254740993}`
		d.check(true, "does not exist").store("stored dead dead dead dead dead", payload, `{"_id": 1}`, `[]`,
			`{"a\u0000": 1}`, `{"n": 1e999999999}`, strings.Repeat(`{"a":`, 200)+"1"+strings.Repeat("}", 200))
		contains(t, s.command(t, "plant", `{"find": "values"}`).String(), fixedMessage(payload).ID,
			`{"$date":{"$numberLong":"1700000000123"}}`, `{"$numberDecimal":"18446744073709551615"}`,
			`[{"$numberDouble":"1.5"},null]`, `{"$numberLong":"9007199254740993"}`)
		to(t, "collection: =payload, document: {n: 1}").check(true, "expression").
			store("stored dead stored repeated", "one", "system.js", "two", "one")
	})

	t.Run("duplicates", func(t *testing.T) {
		s.command(t, "plant", `{"createIndexes": "unique", "indexes": [{"key": {"n": 1}, "name": "n", "unique": true}]}`)
		d := to(t, "collection: unique, all_fields: =payload").check(true)
		d.store("stored", `{"n": 1}`)
		d.store("repeated dead stored", `{"n": 1}`, `{"n": 1, "other": true}`, `{"n": 2}`)
	})

	t.Run("IDs of publishers", func(t *testing.T) {
		first, otherTopic, otherPayload := fixedMessage("1"), fixedMessage("1"), fixedMessage("2")
		first.ID, otherTopic.ID, otherPayload.ID, otherTopic.Topic = "7", "7", "7", "c"
		to(t, "collection: ids, document: {n: =payload}").
			storeMessages("stored stored stored repeated", first, otherTopic, otherPayload, first)
	})

	t.Run("different documents of one message", func(t *testing.T) {
		// This is the document that 709b90a writes for the first rule.
		s.command(t, "plant", `{"insert": "both", "documents": [{"_id": "`+fixedMessage("1").ID+`", "kind": "a", "n": 1}]}`)
		a := to(t, "collection: both, document: {kind: a, n: =payload}")
		b := to(t, "collection: both, document: {kind: b, n: =payload}")
		b.store("stored stored repeated", "1", "2", "1")
		a.store("repeated stored", "1", "2")
		a.store("repeated repeated", "1", "2")
		b.store("repeated repeated", "1", "2")
		contains(t, s.command(t, "plant", `{"count": "both"}`).Lookup("n").String(), `"4"`)
		for _, kind := range []string{"a", "b"} {
			d := to(t, "collection: late, all_fields: '={at: time, n: payload}', document: {in: [{s: =time.Unix(), k: "+kind+"}]}")
			d.storeMessages("stored", counted("1", 1))
			d.storeMessages("repeated", counted("1", 2))
		}
	})

	t.Run("a changed document with a unique field", func(t *testing.T) {
		s.command(t, "plant", `{"createIndexes": "changed", "indexes": [{"key": {"n": 1}, "name": "n", "unique": true}]}`)
		d := to(t, "collection: changed, document: {n: =payload}")
		d.store("stored", "1")
		s.command(t, "plant", `{"update": "changed", "updates": [{"q": {}, "u": {"$set": {"seen": true}}}]}`)
		d.store("collision", "1")
	})

	t.Run("long doubles", func(t *testing.T) {
		s.command(t, "plant", `{"create": "doubles", "validator": {"n": {"$type": "double"}}}`)
		to(t, "collection: doubles, document: {n: =payload}").store("stored stored dead",
			"0.10000000000000001", fmt.Sprintf("%.60f", -21.3), "0.10000000000000000001")
	})

	t.Run("indexes", func(t *testing.T) {
		s.command(t, "plant", `{"createIndexes": "places", "indexes": [{"key": {"p": "2d"}, "name": "p"},
			{"key": {"h": "hashed"}, "name": "h"}]}`)
		to(t, "collection: places, all_fields: =payload").
			store("dead dead dead stored", `{"p": [999, 1]}`, `{"p": [null, null]}`, `{"h": [1]}`, `{"p": [1, 1]}`)

		s.command(t, "plant", `{"create": "buckets", "timeseries": {"timeField": "at", "metaField": "m"}}`)
		s.command(t, "plant", `{"createIndexes": "buckets", "indexes": [{"key": {"p": "2dsphere"}, "name": "p"}]}`)
		d := to(t, "collection: buckets, all_fields: =payload, document: {at: =time}")
		var batch []*sink.Record
		for _, payload := range []string{`{"m": 1, "p": [1, 1]}`, `{"m": 2, "p": [999, 1]}`, `{"m": 2, "p": [1, 1]}`} {
			data, err := d.Render(rule.NewInput(fixedMessage(payload), rule.FormatJSON))
			must(t, err)
			batch = append(batch, &sink.Record{Data: data})
		}
		if err := d.Store(t.Context(), batch); !sink.IsRejection(err) || !batch[0].Stored || batch[2].Settled() {
			t.Errorf("the failed bucket must stay open, and the other one be stored: %v", err)
		}
	})

	t.Run("check of rules that cannot work", func(t *testing.T) {
		s.command(t, "plant", `{"create": "dated", "timeseries": {"timeField": "at"}}`)
		to(t, "collection: dated, document: {at: =time.Unix()}").check(false, "must be a date")
		to(t, "collection: dated, all_fields: =payload").check(true, "must be a date")
		s.command(t, "plant", `{"createIndexes": "keyed", "indexes": [{"key": {"a.b": 1}, "name": "k", "unique": true},
			{"key": {"c": 1}, "name": "c", "unique": true, "sparse": true}]}`)
		to(t, "collection: keyed, document: {n: =payload}").check(false, "unique index k")
		to(t, "collection: keyed, document: {a: =payload}").check(true)
		s.command(t, "plant",
			`{"create": "typed", "validator": {"$jsonSchema": {"properties": {"_id": {"bsonType": "objectId"}}}}}`)
		to(t, "collection: typed, document: {n: 1}").check(false, "objectId")
		directTarget(t, "{mongodb: {url: 'mongodb://root:secret@"+s.addr+"', database: Plant, collection: c, "+
			"document: {n: 1}}}").check(false, "only in case")
		s.command(t, "admin", `{"configureFailPoint": "failCommand", "mode": {"times": 1}, "data": {
			"appName": "flotilla-connect", "failCommands": ["find"], "errorCode": 50}}`)
		to(t, "collection: c, document: {n: 1}").check(false, "majority")
	})

	t.Run("check", func(t *testing.T) {
		s.command(t, "plant", `{"create": "strict", "validator": {"$jsonSchema": {"required": ["n"]}}}`)
		s.command(t, "plant", `{"create": "view", "viewOn": "strict"}`)
		s.command(t, "plant", `{"create": "series", "timeseries": {"timeField": "at"}}`)
		s.command(t, "plant", `{"createRole": "append", "roles": [],
			"privileges": [{"resource": {"db": "plant", "collection": "strict"}, "actions": ["insert"]}]}`)
		s.addUser(t, "reader", "read")
		s.addUser(t, "appender", "append")
		to(t, "collection: strict, document: {m: 1}").check(false, "requires the field n").store("dead", "1")
		to(t, "collection: view, document: {n: 1}").check(false, "is a view").store("refused", "1")
		to(t, "collection: series, document: {at: =time}").check(true, "stored again").store("stored", "1")
		const keys = "collection: strict, document: {n: 1}"
		directTarget(t, s.target(s.addr, "appender", keys)).check(true, "find").store("stored repeated", "1", "1")
		directTarget(t, s.target(s.addr, "appender", keys)).store("collision", "1")
		directTarget(t, s.target(s.addr, "reader", keys)).check(false, "privilege insert").store("refused", "1")
		directTarget(t, s.target(s.addr, "unknown", keys)).check(false, "Authentication").store("refused", "1")
		directTarget(t, "{mongodb: {url: 'mongodb://"+s.addr+"', database: plant, "+keys+"}}").
			check(false, "requires authentication").store("refused", "1")
		to(t, keys+", tls: {}").store("refused", "1")
	})

	t.Run("write concern", func(t *testing.T) {
		s.command(t, "plant", `{"profile": 2}`)
		s.command(t, "admin", `{"configureFailPoint": "failCommand", "mode": {"times": 2}, "data": {
			"appName": "flotilla-connect", "failCommands": ["insert"],
			"writeConcernError": {"code": 64, "errmsg": "timed out"}}}`)
		d := to(t, "collection: concern, document: {n: =payload}")
		d.store("outage", "1")
		d.store("outage outage", "1", "2")
		d.store("repeated repeated stored", "1", "2", "3")
		contains(t, s.command(t, "plant", `{"find": "system.profile", "filter": {"op": "insert"}}`).String(),
			`"w": "majority"`, `"j": true`)
	})
}
