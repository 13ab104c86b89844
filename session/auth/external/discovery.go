package external

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/lib/outbound"
)

// discoveryPath follows the issuer in the URL of its discovery document (OpenID Connect Discovery, section 4).
const discoveryPath = "/.well-known/openid-configuration"

// Endpoints are the parts of a discovery document that a node or its clients use.
type Endpoints struct {
	Issuer        string `json:"issuer"`
	Keys          string `json:"jwks_uri"`
	Authorization string `json:"authorization_endpoint,omitempty"`
	Token         string `json:"token_endpoint,omitempty"`
	Device        string `json:"device_authorization_endpoint,omitempty"`
}

// discovery has the endpoints of an issuer, whose keys are found through its discovery document.
type discovery struct {
	issuer string
	known  atomic.Pointer[Endpoints]
}

func discoveryURL(issuer string) string { return strings.TrimSuffix(issuer, "/") + discoveryPath }

// locate fetches the document from source, and returns the URL of the keys.
func (d *discovery) locate(ctx context.Context, source *service, lg *zap.Logger) (string, error) {
	text, err := source.get(ctx, source.url.String(), "the URL of the discovery document")
	if err == nil {
		err = d.take(text, lg)
	}
	if err != nil {
		return "", err
	}
	return d.known.Load().Keys, nil
}

// with returns one object that is both the discovery document and a key set, so that a crash cannot save one
// without the other.
func (d *discovery) with(keySet []byte) ([]byte, error) {
	var set struct{ Keys json.RawMessage }
	if err := unmarshal(keySet, &set); err != nil {
		return nil, err
	}
	return json.Marshal(struct {
		*Endpoints
		Set json.RawMessage `json:"keys"`
	}{d.known.Load(), set.Keys})
}

// take puts a document in force. Browsers and commands send secrets to its endpoints, so it omits those that are not
// private. They must not keep the node from following the keys.
func (d *discovery) take(text []byte, lg *zap.Logger) error {
	var e Endpoints
	switch {
	case unmarshal(text, &e) != nil || e.Keys == "":
		return errors.New("the response is not a discovery document: issuer must be the iss claim of the tokens")
	case e.Issuer != d.issuer:
		return fmt.Errorf("the discovery document names the issuer %.150q, but issuer is %q", e.Issuer, d.issuer)
	case !isPrivateURL(e.Keys):
		return fmt.Errorf("the discovery document has the jwks_uri %.150q, which is not an https URL", e.Keys)
	}
	for _, address := range []*string{&e.Authorization, &e.Token, &e.Device} {
		if *address != "" && !isPrivateURL(*address) {
			lg.Warn("ignoring an endpoint of an issuer that is not an https URL", zap.String("event", eventIgnored),
				zap.String("url", fmt.Sprintf("%.150s", *address)))
			*address = ""
		}
	}
	d.known.Store(&e)
	return nil
}

func isPrivateURL(address string) bool {
	_, err := outbound.ParseURL(address)
	return err == nil && outbound.Private(address)
}
