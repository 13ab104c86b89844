package config

import (
	"cmp"
	"net"
	"net/url"
	"strconv"
	"strings"

	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
)

// MySQL makes a row of each message, in MySQL or MariaDB. The key tls switches TLS on.
type MySQL struct {
	// The server, as `mysql://HOST:PORT/DATABASE`. The default port is 3306.
	URL   string `yaml:"url"`
	Login `yaml:",inline"`
	// TABLE or DATABASE.TABLE, which must already exist. The connector refuses non-transactional engines such as
	// MyISAM.
	Table *rule.Value `yaml:"table"`
	// A value for each column. `nil` becomes NULL.
	Row Values `yaml:"row"`
	// The columns of the unique key that identifies a message.
	Conflict []string `yaml:"conflict"`
	// Keeps only the newest row for each key in `conflict`.
	Upsert *Upsert `yaml:"upsert"`
	// Accepts a server that does not fsync each commit. Its crash can then lose acknowledged messages.
	AllowNoFsync bool `yaml:"allow_no_fsync"`

	Addr     string `yaml:"-"`
	Database string `yaml:"-"`
}

func (m *MySQL) values() []*rule.Value { return m.Row.and(m.Table) }

func (m *MySQL) check(k *checker) {
	m.Login.check(k, "to.mysql")
	k.need(m.Username != "", "to.mysql.username is missing")
	k.need(m.Table != nil, "to.mysql.table is missing")
	checkRow(k, "to.mysql", m.Row, m.Conflict, m.Upsert)
	u, err := url.Parse(m.URL)
	ok := err == nil && u.Scheme == "mysql" && u.Hostname() != "" && u.User == nil &&
		u.RawQuery+u.Fragment == "" && len(u.Path) > 1 && strings.Count(u.Path, "/") == 1
	if !k.need(ok, "to.mysql.url: give mysql://HOST:PORT/DATABASE, and use username, password_file and tls") {
		return
	}
	port := cmp.Or(u.Port(), "3306")
	_, err = strconv.ParseUint(port, 10, 16)
	k.need(err == nil, "to.mysql.url: %s is not a valid port", port)
	m.Addr, m.Database = net.JoinHostPort(u.Hostname(), port), u.Path[1:]
}
