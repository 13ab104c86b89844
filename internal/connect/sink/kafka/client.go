package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/oauth"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// answerWait bounds a poll and the last commit.
const answerWait = 10 * time.Second

// dial returns a client that has logged in. The library would retry a wrong password without a word.
func dial(ctx context.Context, keys *config.Kafka, opts ...kgo.Opt) (*kgo.Client, error) {
	return dialWith(ctx, keys, oauth.New(keys.OAuth2), opts...)
}

// dialWith is dial for a caller that watches the token requests.
func dialWith(
	ctx context.Context, keys *config.Kafka, tokens *oauth.Tokens, opts ...kgo.Opt,
) (*kgo.Client, error) {
	opts = append(opts, kgo.SeedBrokers(keys.Brokers...), kgo.ClientID("flotilla-connect"),
		kgo.MetadataMinAge(250*time.Millisecond), kgo.DisableClientMetrics())
	if keys.TLSConfig != nil {
		opts = append(opts, kgo.DialTLSConfig(keys.TLSConfig))
	}
	switch login := (scram.Auth{User: keys.Username, Pass: string(keys.Password)}); keys.SASL {
	case "plain":
		opts = append(opts, kgo.SASL(plain.Auth{User: login.User, Pass: login.Pass}.AsMechanism()))
	case "scram-sha-256":
		opts = append(opts, kgo.SASL(login.AsSha256Mechanism()))
	case "scram-sha-512":
		opts = append(opts, kgo.SASL(login.AsSha512Mechanism()))
	case "oauthbearer":
		opts = append(opts, kgo.SASL(bearer{tokens, keys.SASLExtensions}))
	}
	client, err := kgo.NewClient(opts...)
	if err != nil {
		return nil, sink.Refuse(err)
	}
	if err := client.Ping(ctx); err != nil {
		err = cmp.Or(tokens.Err(), classify(err))
		client.Close()
		return nil, err
	}
	return client, nil
}

// classify is for errors that no message is to blame for.
func classify(err error) error {
	err = fmt.Errorf("kafka: %w", err)
	if is(err, kerr.SaslAuthenticationFailed, kerr.UnsupportedSaslMechanism, kerr.IllegalSaslState,
		kerr.ClusterAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.TopicAuthorizationFailed) {
		return sink.Refuse(err)
	}
	return err
}

func is(err error, kinds ...error) bool {
	return slices.ContainsFunc(kinds, func(kind error) bool { return errors.Is(err, kind) })
}

// lastDial remembers a failed connection to a broker, which the library retries without reporting it.
type lastDial struct{ err atomic.Pointer[error] }

var _ kgo.HookBrokerConnect = (*lastDial)(nil)

func (d *lastDial) OnBrokerConnect(b kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if err != nil && b.NodeID >= 0 { // a seed has a negative id
		addr := net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
		err = fmt.Errorf("broker %d advertises %s: %w", b.NodeID, addr, err)
		d.err.Store(&err)
	}
}

// take returns the failure, or nil, and forgets it.
func (d *lastDial) take() error {
	if err := d.err.Swap(nil); err != nil {
		return *err
	}
	return nil
}
