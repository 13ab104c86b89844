package config

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/flotilla-mqtt/flotilla/internal/lib/pemfile"
	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
)

// Login is how a connector proves itself to a server, and which server it trusts.
type Login struct {
	// The user name.
	Username string `yaml:"username"`
	// A file with the password.
	PasswordFile string `yaml:"password_file"`
	// The TLS settings. For Kafka, MySQL and MongoDB, `tls: {}` enables TLS.
	TLS *TLS `yaml:"tls"`

	Password []byte `yaml:"-"`
	// TLSConfig is nil without the key tls.
	TLSConfig *tls.Config `yaml:"-"`
}

// TLS names the files of a connection. Without CAFile the system's authorities count.
type TLS struct {
	// A file with the CAs that verify the server, instead of the system's CAs.
	CAFile string `yaml:"ca"`
	// A file with the client certificate, followed by its intermediates. With a client certificate, the server may
	// renegotiate TLS 1.2 once, which some Azure services do.
	CertFile string `yaml:"cert"`
	// A file with the private key. The connector reloads when the certificate or the key changes.
	KeyFile string `yaml:"key"`
	// The name that the server's certificate must contain.
	ServerName string `yaml:"server_name"`
}

func (l *Login) check(k *checker, key string) {
	if saved := k.secret(key+".password_file", l.PasswordFile); saved != nil {
		l.Password = textfile.Secret(saved)
	}
	t := l.TLS
	if t == nil {
		return
	}
	l.TLSConfig = &tls.Config{MinVersion: tls.VersionTLS12, ServerName: t.ServerName}
	if saved := k.secret(key+".tls.ca", t.CAFile); saved != nil {
		all, err := pemfile.Certificates(saved)
		k.add(key+".tls.ca", err)
		l.TLSConfig.RootCAs = pemfile.PoolOf(all)
	}
	k.need((t.CertFile == "") == (t.KeyFile == ""), "%s.tls: cert and key must be set together", key)
	cert, private := k.secret(key+".tls.cert", t.CertFile), k.secret(key+".tls.key", t.KeyFile)
	if cert != nil && private != nil {
		pair, err := pemfile.Pair(t.CertFile, cert, t.KeyFile, private)
		k.add(key+".tls", err)
		l.TLSConfig.Certificates = []tls.Certificate{pair}
		// Several Azure services and IIS ask for the certificate in a second TLS 1.2 handshake.
		l.TLSConfig.Renegotiation = tls.RenegotiateOnceAsClient
	}
}

// Broker is an MQTT broker or cluster.
type Broker struct {
	// A comma-separated list of node URLs with the scheme mqtt, mqtts, ws or wss.
	URL   string `yaml:"url"`
	Login `yaml:",inline"`
	// Identifies the broker for loop prevention. The default is derived from the instance name, the broker's
	// address and the names of the bridge connectors that use it. When it changes, messages that are in flight or
	// retained can loop back once.
	Name string `yaml:"name"`
	// The MQTT version, 5 or 3.1.1. If unset, 5, which the cluster requires.
	Version string `yaml:"version"`
	// The protocol to offer in the TLS handshake, such as `x-amzn-mqtt-ca` for AWS on port 443. Needs an mqtts
	// URL.
	ALPN string `yaml:"alpn"`

	URLs  []string `yaml:"-"`
	addr  string
	named bool // by the file
}

// Old reports whether the broker is reached by MQTT 3.1.1, which has no properties.
func (b *Broker) Old() bool { return b.Version == "3.1.1" }

// Is reports whether two sets of keys mean the same broker. The other one may be nil.
func (b *Broker) Is(other *Broker) bool {
	return other != nil && (b.Name == other.Name || b.addr == other.addr)
}

func (b *Broker) check(k *checker, key string) {
	b.Login.check(k, key)
	k.oneOf(key+".version", cmp.Or(b.Version, "5"), "5", "3.1.1")
	if !k.need(b.URL != "" && b.URL[0] != '=', "%s.url: give an address such as mqtt://HOST:1883", key) ||
		!k.need(!strings.Contains(b.URL, "@"), "%s.url: use username and password_file", key) {
		return
	}
	for raw := range strings.SplitSeq(b.URL, ",") {
		raw = strings.TrimSpace(raw)
		t, err := mqttc.ParseURL(raw)
		k.add(key+".url", err)
		k.need(t.Scheme != "quic", "%s.url: connectors do not use QUIC: give an mqtt, mqtts, ws or wss URL", key)
		k.need(b.TLS == nil || t.Scheme == "mqtts" || t.Scheme == "wss", "%s.tls needs mqtts or wss", key)
		k.need(b.ALPN == "" || t.Scheme == "mqtts", "%s.alpn needs mqtts", key)
		b.URLs, b.addr = append(b.URLs, raw), max(b.addr, strings.Replace(t.Addr, "localhost:", "127.0.0.1:", 1))
	}
	if b.ALPN != "" {
		k.need(len(b.ALPN) <= 255, "%s.alpn: give at most 255 bytes", key)
		b.TLSConfig = cmp.Or(b.TLSConfig, &tls.Config{MinVersion: tls.VersionTLS12})
		b.TLSConfig.NextProtos = []string{b.ALPN}
	}
	b.named = b.Name != ""
	// An address alone is no name: the broker of every site may be 127.0.0.1:1883.
	b.Name = cmp.Or(b.Name, k.instance+"/"+b.addr)
}

// Kafka is a cluster of Kafka. The key tls switches TLS on.
type Kafka struct {
	// The HOST:PORT addresses. `check --online` connects to every address that the brokers advertise, and reports
	// those that are unreachable.
	Brokers []string `yaml:"brokers"`
	Login   `yaml:",inline"`
	// The SASL mechanism: plain, scram-sha-256, scram-sha-512 or oauthbearer.
	SASL string `yaml:"sasl"`
	// Obtains the tokens for oauthbearer.
	OAuth2 *OAuth2 `yaml:"oauth2"`
	// The SASL extensions for oauthbearer, which Confluent Cloud requires.
	SASLExtensions map[string]string `yaml:"sasl_extensions"`
}

func (c *Kafka) check(k *checker, key string) {
	c.Login.check(k, key)
	k.need(len(c.Brokers) > 0, "%s.brokers is missing", key)
	for _, addr := range c.Brokers {
		_, port, _ := net.SplitHostPort(addr)
		_, err := strconv.ParseUint(port, 10, 16)
		k.need(err == nil, "%s.brokers: %q is not HOST:PORT", key, addr)
	}
	if c.SASL == "oauthbearer" {
		c.checkOAuth2(k, key)
		return
	}
	k.need(c.OAuth2 == nil && c.SASLExtensions == nil,
		"%s: oauth2 and sasl_extensions need sasl: oauthbearer", key)
	if c.SASL+c.Username+c.PasswordFile != "" {
		k.oneOf(key+".sasl", c.SASL, "plain", "scram-sha-256", "scram-sha-512", "oauthbearer")
		k.need(c.Username != "" && c.PasswordFile != "", "%s.sasl needs username and password_file", key)
	}
}

var kafkaTopicPattern = regexp.MustCompile(`^[a-zA-Z0-9._-]+$`)

// CheckKafkaTopic refuses a name that Kafka would refuse.
func CheckKafkaTopic(name string) error {
	if len(name) > 249 || !kafkaTopicPattern.MatchString(name) || name == "." || name == ".." {
		return fmt.Errorf("a Kafka topic has 1 to 249 letters, digits, dots, - and _, unlike %q", name)
	}
	return nil
}

// Web is an HTTP server.
type Web struct {
	// The server's URL.
	URL string `yaml:"url"`
	// A file with the URL, instead of `url`.
	URLFile string `yaml:"url_file"`
	Login   `yaml:",inline"`

	Base url.URL `yaml:"-"`
	// Secrets are headers that are never printed.
	Secrets map[string]string `yaml:"-"`
}

func (w *Web) check(k *checker, key string) {
	w.Login.check(k, key)
	w.Secrets = map[string]string{}
	k.need(w.PasswordFile == "" || w.Username != "", "%s.password_file needs username", key)
	if w.URL = k.url(key, w.URL, w.URLFile); w.URL == "" {
		return
	}
	u, err := url.Parse(w.URL)
	ok := err == nil && u.Hostname() != "" && (u.Scheme == "http" || u.Scheme == "https")
	if k.need(ok, "%s.url: give http://HOST/PATH or https://HOST/PATH", key) {
		k.need(w.TLS == nil || u.Scheme == "https", "%s.tls needs https", key)
		w.Base = *u
	}
}

func (w *Web) authorize(k *checker, key, scheme, file string) {
	if file != "" {
		k.need(w.Username == "", "%s cannot be combined with username", key)
		w.Secrets["Authorization"] = scheme + " " + k.word(key, file)
	}
}
