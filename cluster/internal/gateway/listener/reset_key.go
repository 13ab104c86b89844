package listener

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"os"
	"path/filepath"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/lib/durable"
)

// resetKeyFile is the file in the data directory from which the QUIC ports derive their stateless reset keys.
const resetKeyFile = "quic-reset.key"

// resetKeyOf returns the stateless reset key of a QUIC listener. It is the same after a restart, and differs
// from that of every other listener and node.
func (ps *Ports) resetKeyOf(listener string) *[32]byte {
	if ps.resetKey == nil {
		ps.resetKey = ps.loadResetKey()
	}
	mac := hmac.New(sha256.New, ps.resetKey)
	_, _ = mac.Write([]byte(ps.NodeID + "\x00" + listener)) // a hash never fails
	return (*[32]byte)(mac.Sum(nil))
}

// loadResetKey reads the file, or makes a new key if it is missing or damaged. A lost key costs only time:
// clients of the previous process notice its end by a timeout.
func (ps *Ports) loadResetKey() []byte {
	key := make([]byte, sha256.Size)
	_, _ = rand.Read(key) // it never fails
	if ps.Cfg.DataDir == "" || ps.Cfg.Ephemeral {
		return key
	}
	path := filepath.Join(ps.Cfg.DataDir, resetKeyFile)
	if kept, err := os.ReadFile(path); err == nil && len(kept) == len(key) {
		return kept
	}
	if err := durable.Replace(path, key); err != nil {
		ps.Log.Warn("cannot store the QUIC stateless reset key: after a restart, QUIC clients reconnect only "+
			"when they time out", zap.Error(err))
	}
	return key
}
