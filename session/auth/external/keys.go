package external

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	jose "github.com/go-jose/go-jose/v4"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/lib/durable"
	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
)

const (
	// keyWait is how long a token with an unknown key waits for a fetch.
	keyWait = 2 * time.Second
	// fetchPause is the least time between two fetches, and fetchRetry the longest after a failure.
	fetchPause, fetchRetry = time.Second, 10 * time.Second
	fetchTimeout           = 5 * time.Second
	// maxKeySetBytes and maxKeys bound what an issuer can make a node keep.
	maxKeySetBytes, maxKeys = 1 << 20, 100
	minRSABits              = 2048
)

// keySet has the public keys of an issuer.
type keySet struct {
	source  *service
	file    string // keeps the last set, for a start without the issuer
	every   time.Duration
	keys    atomic.Pointer[[]jose.JSONWebKey]
	skipped atomic.Pointer[map[string]string] // why each unusable key of the set is skipped, by key id
	wanted  chan struct{}                     // capacity 1: a login waits for next
	saved   []byte                            // the contents of file; run owns it

	// discovery is set if source is a discovery document, which has the URL of the keys.
	discovery *discovery

	mu   sync.Mutex
	next *fetch // guarded by mu: it has not begun yet
}

// fetch is one question to the issuer.
type fetch struct {
	done chan struct{}
	err  error // set before done is closed
}

func newKeySet(source *service, issuer, dir string, every time.Duration) *keySet {
	name := sha256.Sum256([]byte(issuer + " " + source.url.String()))
	s := &keySet{
		source: source, file: filepath.Join(dir, fmt.Sprintf("jwks-%x.json", name[:8])), every: every,
		wanted: make(chan struct{}, 1), next: &fetch{done: make(chan struct{})},
	}
	s.keys.Store(&[]jose.JSONWebKey{})
	s.skipped.Store(&map[string]string{})
	return s
}

// refreshed returns after a fetch that began after the call.
func (s *keySet) refreshed(ctx context.Context) error {
	s.mu.Lock()
	f := s.next
	s.mu.Unlock()
	select {
	case s.wanted <- struct{}{}:
	default: // a wake-up is already pending
	}
	ctx, cancel := context.WithTimeout(ctx, keyWait)
	defer cancel()
	select {
	case <-f.done:
		return f.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// run keeps the set current until ctx ends. After a failure the old keys stay.
func (s *keySet) run(ctx context.Context, lg *zap.Logger) {
	defer s.source.client.CloseIdleConnections()
	if err := s.load(lg); err != nil && !errors.Is(err, fs.ErrNotExist) {
		lg.Warn("cannot read the cached signing keys of an issuer", zap.String("file", s.file), zap.Error(err))
	}
	for failing := false; ctx.Err() == nil; {
		s.mu.Lock()
		f := s.next
		s.next = &fetch{done: make(chan struct{})}
		s.mu.Unlock()
		var text []byte
		text, f.err = s.fetch(ctx, lg)
		close(f.done) // logins do not wait for the disk
		if f.err == nil {
			s.save(text, lg)
		}
		switch {
		case f.err != nil && !failing && ctx.Err() == nil:
			lg.Warn("cannot fetch the signing keys of an issuer; still using the known keys", zap.Error(f.err))
		case f.err == nil && failing:
			lg.Info("fetching the signing keys of an issuer works again")
		}
		pause := s.every
		if failing = f.err != nil; failing {
			pause = min(pause, fetchRetry)
		}
		rest(ctx, fetchPause, nil)
		rest(ctx, pause-fetchPause, s.wanted)
	}
}

func rest(ctx context.Context, d time.Duration, wake <-chan struct{}) {
	select {
	case <-time.After(d):
	case <-wake:
	case <-ctx.Done():
	}
}

func (s *keySet) load(lg *zap.Logger) (err error) {
	if s.saved, err = textfile.Bytes(s.file, maxKeySetBytes); err != nil {
		return err
	}
	if s.discovery != nil {
		if err := s.discovery.take(s.saved, lg); err != nil {
			return err
		}
	}
	return s.take(s.saved, lg)
}

// fetch puts the issuer's keys in force, and returns the text to save.
func (s *keySet) fetch(ctx context.Context, lg *zap.Logger) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	if s.discovery == nil {
		return s.fetchKeys(ctx, s.source.url.String(), "jwks_url", lg)
	}
	address, err := s.discovery.locate(ctx, s.source, lg)
	if err != nil {
		return nil, err
	}
	text, err := s.fetchKeys(ctx, address, "jwks_uri", lg)
	if err != nil {
		return nil, err
	}
	return s.discovery.with(text)
}

func (s *keySet) fetchKeys(ctx context.Context, address, what string, lg *zap.Logger) ([]byte, error) {
	text, err := s.source.get(ctx, address, what)
	if err != nil {
		return nil, err
	}
	return text, s.take(text, lg)
}

func (s *keySet) save(text []byte, lg *zap.Logger) {
	if bytes.Equal(text, s.saved) {
		return
	}
	if err := durable.Replace(s.file, text); err != nil {
		lg.Warn("cannot cache the signing keys of an issuer for the next start", zap.Error(err))
		return
	}
	s.saved = text
}

// take puts a set in force. It skips the keys that it cannot use, as RFC 7517 asks in section 5, and logs
// them when they change.
func (s *keySet) take(text []byte, lg *zap.Logger) error {
	var set struct{ Keys []json.RawMessage }
	if unmarshal(text, &set) != nil || set.Keys == nil {
		return errors.New("the response is not a JSON Web Key Set: jwks_url must be the jwks_uri of the issuer's discovery document")
	}
	if len(set.Keys) > maxKeys {
		return fmt.Errorf("the key set has %d keys, but the limit is %d", len(set.Keys), maxKeys)
	}
	var keys []jose.JSONWebKey
	skipped := map[string]string{}
	for i, raw := range set.Keys {
		switch k, err := parseKey(raw); {
		case err == nil:
			keys = append(keys, k)
		case !errors.Is(err, errNotForSignatures):
			skipped[cmp.Or(k.KeyID, fmt.Sprint("number ", i+1))] = fmt.Sprintf("%.200s", err.Error())
		}
	}
	s.keys.Store(&keys)
	if !maps.Equal(*s.skipped.Swap(&skipped), skipped) {
		for id, cause := range skipped {
			lg.Warn("skipping a signing key of an issuer", zap.String("event", eventIgnored),
				zap.String("kid", fmt.Sprintf("%.100s", id)), zap.String("err", cause))
		}
	}
	return nil
}

// unmarshal reads JSON that may come from a file which an editor has saved.
func unmarshal(saved []byte, v any) error {
	text, err := textfile.Decode(saved)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, v)
}
