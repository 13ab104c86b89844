package server

import (
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
	"github.com/flotilla-mqtt/flotilla/session/auth/external"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// maxKeyFile is the size of the largest file that may hold a key.
const maxKeyFile = 64 << 10

// ReadKeyFile reads a file that holds a key and nothing else.
func ReadKeyFile(path string) (string, error) {
	text, err := textfile.Read(path, maxKeyFile)
	if err != nil {
		return "", err
	}
	word, err := textfile.Word(text)
	if err != nil {
		return "", fmt.Errorf("%s %w", path, ErrNoKey)
	}
	return word, nil
}

// HashPrefix is how the file of a bootstrap key may name the key instead of
// holding it.
const HashPrefix = "sha256:"

// bootstrapKey is the key of admin.bootstrap_key_file. It can be read again.
type bootstrapKey struct {
	path string
	hash atomic.Pointer[[]byte]
}

func openBootstrap(path string) (*bootstrapKey, error) {
	b := &bootstrapKey{path: path}
	return b, b.reload()
}

// reload reads the file again. On a mistake the old key stays.
func (b *bootstrapKey) reload() error {
	if b.path == "" {
		return nil
	}
	text, err := ReadKeyFile(b.path)
	if err != nil {
		return configErrorf("admin.bootstrap_key_file: %w", err)
	}
	hash, err := KeyHash(text)
	if err != nil {
		return configErrorf("admin.bootstrap_key_file: %s %w", b.path, err)
	}
	b.hash.Store(&hash)
	return nil
}

// reload reads the files again.
func (p *adminPort) reload() error {
	if p == nil {
		return nil // no admin port
	}
	err := p.bootstrap.reload()
	if p.tls != nil {
		err = errors.Join(err, p.tls.Reload())
	}
	return err
}

func (b *bootstrapKey) get() []byte {
	if h := b.hash.Load(); h != nil {
		return *h
	}
	return nil
}

// ErrNoKey says what a file should hold.
var ErrNoKey = errors.New("does not contain an API key: create one with flotilla apikey generate")

// KeyHash is the SHA-256 of a key, or the one that a text names.
func KeyHash(text string) ([]byte, error) {
	if h, ok := strings.CutPrefix(text, HashPrefix); ok {
		sum, err := hex.DecodeString(h)
		if err != nil || len(sum) != sha256.Size {
			return nil, fmt.Errorf("does not contain a valid key hash: create one with flotilla apikey hash")
		}
		return sum, nil
	}
	if view.KeyID(text) == "" {
		return nil, ErrNoKey
	}
	sum := sha256.Sum256([]byte(text))
	return sum[:], nil
}

// adminAccess turns the configuration into who may use the API.
func adminAccess(c *config.Config, bootstrap *bootstrapKey) api.Access {
	return api.Access{
		APIKeys: slices.Contains(c.Admin.Auth, "api_key"), Certificates: slices.Contains(c.Admin.Auth, "mtls"),
		AllowAnonymous: c.AllowAnonymous || c.Admin.AllowAnonymous, OpenMetrics: !c.Admin.MetricsAuth, Bootstrap: bootstrap.get,
		PublicNames: c.Admin.PublicNames,
	}
}

// adminPort is what the admin listener needs beside its socket.
type adminPort struct {
	access    api.Access
	bootstrap *bootstrapKey
	tls       *transport.ServerTLS // nil without
	provider  *external.OIDC       // nil without single sign-on
}

func openAdminPort(c *config.Config, reg prometheus.Registerer, lg *zap.Logger) (*adminPort, error) {
	b, err := openBootstrap(c.Admin.BootstrapKeyFile)
	if err != nil {
		return nil, err
	}
	p := &adminPort{access: adminAccess(c, b), bootstrap: b}
	if p.provider, err = openProvider(c); err != nil {
		return nil, err
	}
	if p.provider != nil {
		p.access.SingleSignOn = singleSignOn(&c.Admin.OIDC, p.provider)
	}
	if c.AdminInTheClear() {
		lg.Warn("API keys are sent over the network unencrypted: configure admin.tls, or put a TLS proxy "+
			"in front of the admin API", zap.String("event", "config.warning"))
	}
	t := &c.Admin.TLS
	if !t.Set() || !c.AdminAddr.On() {
		return p, nil
	}
	files := transport.TLSFiles{Cert: t.Cert, Key: t.Key, ClientCA: t.ClientCA, MinVersion: tls.VersionTLS12}
	if t.MinVersion == "1.3" {
		files.MinVersion = tls.VersionTLS13
	}
	if t.ClientCA != "" {
		files.ClientAuth = transport.ClientAuthRequest // probes have none; the gate asks the others
	}
	if p.tls, err = transport.OpenServerTLS(files, "admin", reg, lg); err != nil {
		return nil, configErrorf("admin.tls: %w", err)
	}
	return p, nil
}

// wrap puts the listener inside TLS, if that is configured.
func (p *adminPort) wrap(l net.Listener) net.Listener {
	if p.tls == nil {
		return l
	}
	return p.tls.Listener(l)
}

func (p *adminPort) close() {
	if p != nil && p.tls != nil {
		p.tls.Close()
	}
}
