package service

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/flow"
)

// SkipHeader carries SkipToken. A web page cannot make a browser send it to another origin.
const SkipHeader = "Flotilla-Skip-Token"

// Skipped is the response to POST /skip/NAME.
type Skipped struct {
	ID     string `json:"id"`
	Topic  string `json:"topic"`
	Reason string `json:"reason"`
}

// SkipToken proves that a caller can read the password with which an instance logs in to the cluster.
func SkipToken(keys *config.Main, connector string) string {
	mac := hmac.New(sha256.New, keys.Cluster.Password)
	_, _ = mac.Write([]byte("skip " + connector)) // a hash never fails
	return hex.EncodeToString(mac.Sum(nil))
}

func fromThisHost(r *http.Request) bool {
	peer, err := netip.ParseAddrPort(r.RemoteAddr)
	own, known := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	return err == nil &&
		(peer.Addr().IsLoopback() || known && own.AddrPort().Addr().Unmap() == peer.Addr().Unmap())
}

func (s *Service) serveSkip(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("name")
	s.mu.Lock()
	c := s.connectors[name]
	s.mu.Unlock()
	switch {
	case !fromThisHost(r):
		http.Error(w, "run the command on the host of the instance", http.StatusForbidden)
		return
	case c == nil:
		http.Error(w, "the instance has no connector of this name", http.StatusNotFound)
		return
	case !hmac.Equal([]byte(r.Header.Get(SkipHeader)), []byte(SkipToken(c.keys.Main, name))):
		http.Error(w, "the command needs the cluster.password_file of the instance", http.StatusForbidden)
		return
	}
	// One timeout is for the attempt in progress, and one for the dead letter.
	limit := 2 * time.Duration(c.keys.Timeout)
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Time{}) // the server supports both deadlines
	_ = control.SetWriteDeadline(time.Now().Add(limit + adminTimeout))
	ctx, cancel := context.WithTimeout(r.Context(), limit)
	defer cancel()
	switch l, err := c.furthestBehind().Skip(ctx); {
	case errors.Is(err, flow.ErrNotFailing):
		http.Error(w, err.Error(), http.StatusConflict)
	case err != nil:
		http.Error(w, err.Error()+"; see flotilla connect status", http.StatusServiceUnavailable)
	default:
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(Skipped{l.ID, l.Topic, l.Reason}) // it fails only if the client has gone
	}
}

// furthestBehind returns the session with the oldest message. It prefers those whose last attempt failed.
func (c *connector) furthestBehind() *flow.Session {
	best, oldest, failing := c.sessions[0], time.Duration(-1), false
	for _, s := range c.sessions {
		now := s.Status()
		fails := now.Error != ""
		if now.Held > 0 && (fails && !failing || fails == failing && now.Age > oldest) {
			best, oldest, failing = s, now.Age, fails
		}
	}
	return best
}
