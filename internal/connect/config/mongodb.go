package config

import (
	"strings"

	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
)

// MongoDB makes a document of each message. The key tls switches TLS on.
type MongoDB struct {
	// The connection string, `mongodb://HOST,HOST/?replicaSet=NAME` or `mongodb+srv://HOST`. It cannot weaken the
	// write concern.
	URL string `yaml:"url"`
	// A file with the connection string, instead of `url`.
	URLFile string `yaml:"url_file"`
	Login   `yaml:",inline"`
	// The database.
	Database string `yaml:"database"`
	// The collection. MongoDB creates a missing one, so restrict the names that an expression can yield.
	Collection *rule.Value `yaml:"collection"`
	// The document's fields, which add to or override those of `all_fields`. `_id` comes from the message ID.
	Document Values `yaml:"document"`
	// A map, such as `=payload` or `=item`, whose entries become fields. If it has `_id`, the message becomes a
	// dead letter.
	AllFields *rule.Value `yaml:"all_fields"`
}

func (m *MongoDB) values() []*rule.Value { return m.Document.and(m.Collection, m.AllFields) }

func (m *MongoDB) check(k *checker) {
	m.Login.check(k, "to.mongodb")
	m.URL = k.url("to.mongodb", m.URL, m.URLFile)
	k.need(m.URL == "" || strings.HasPrefix(m.URL, "mongodb://") || strings.HasPrefix(m.URL, "mongodb+srv://"),
		"to.mongodb.url: give mongodb://HOST:PORT or mongodb+srv://HOST")
	k.need((m.Username == "") == (m.PasswordFile == ""), "to.mongodb: set username and password_file together")
	k.need(m.Database != "" && len(m.Database) < 64 && !strings.ContainsAny(m.Database, "/\\. \"$=\x00"),
		`to.mongodb.database: give a name of 1 to 63 bytes without spaces and /\."$=`)
	k.need(m.Database != "local", "to.mongodb.database: MongoDB does not replicate the database local")
	k.need(m.Collection != nil, "to.mongodb.collection is missing")
	k.need(len(m.Document) > 0 || m.AllFields != nil, "to.mongodb: give document or all_fields")
	_, constant := m.AllFields.Constant()
	k.need(!constant, "to.mongodb.all_fields: give an expression, such as =payload")
	_, hasID := m.Document["_id"]
	k.need(!hasID, "to.mongodb.document: the connector sets _id to the message ID")
}
