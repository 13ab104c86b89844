package kafka

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/sasl"
	sasloauth "github.com/twmb/franz-go/pkg/sasl/oauth"

	"github.com/flotilla-mqtt/flotilla/internal/connect/oauth"
)

// bearer is the library's OAUTHBEARER, except that a rejected token is a failed login, not an unknown error.
type bearer struct {
	tokens     *oauth.Tokens
	extensions map[string]string
}

var _ sasl.Mechanism = bearer{}

func (bearer) Name() string { return "OAUTHBEARER" }

func (b bearer) Authenticate(ctx context.Context, host string) (sasl.Session, []byte, error) {
	token, err := b.tokens.Get(ctx)
	if err != nil {
		return nil, nil, err
	}
	_, first, err := sasloauth.Auth{Token: token, Extensions: b.extensions}.AsMechanism().Authenticate(ctx, host)
	return b, first, err
}

// Challenge reads the broker's reply, which is empty unless it rejects the token (RFC 7628, 3.2.2).
func (bearer) Challenge(reply []byte) (done bool, _ []byte, _ error) {
	if len(reply) > 0 {
		return false, nil, fmt.Errorf("the broker rejects the access token: %w", kerr.SaslAuthenticationFailed)
	}
	return true, nil, nil
}
