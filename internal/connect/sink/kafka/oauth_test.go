package kafka

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-mqtt/flotilla/internal/connect/connecttest"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// oauthSink returns the example, for a broker that calls accept at each login. kfake has no OAUTHBEARER.
func oauthSink(t *testing.T, issuer *connecttest.Issuer, accept func(login string) bool) *Sink {
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "telemetry"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	c.ControlKey(int16(kmsg.SASLHandshake), func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		res := req.ResponseKind().(*kmsg.SASLHandshakeResponse)
		if req.(*kmsg.SASLHandshakeRequest).Mechanism != "OAUTHBEARER" {
			res.ErrorCode = kerr.UnsupportedSaslMechanism.Code
		}
		return res, nil, true
	})
	c.ControlKey(int16(kmsg.SASLAuthenticate), func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		res := req.ResponseKind().(*kmsg.SASLAuthenticateResponse)
		if !accept(string(req.(*kmsg.SASLAuthenticateRequest).SASLAuthBytes)) {
			res.SASLAuthBytes = []byte(`{"status":"invalid_token"}`) // RFC 7628, 3.2.2
		}
		return res, nil, true
	})
	s := NewSink(connecttest.Deployed(t, "oauth-kafka", "k1:9093", c.ListenAddrs()[0], "tls: {}", "",
		"https://login.example.net", issuer.URL, "/run/secrets", issuer.Secrets)[0].To.Kafka)
	t.Cleanup(s.Close)
	return s
}

func TestOAuthBearer(t *testing.T) {
	issuer := connecttest.StartIssuer(t)
	s := oauthSink(t, issuer, func(login string) bool {
		return login == "n,,\x01auth=Bearer t0ken-2\x01identityPoolId=pool-1\x01logicalCluster=lkc-1\x01\x01"
	})
	for _, step := range []struct {
		status int32
		want   string
	}{{503, "retry"}, {401, "refused"}, {0, "refused"}, {0, "stored"}} { // the broker rejects the first token
		issuer.Status.Store(step.status)
		got, err := connecttest.Store(t, s, "1")
		secret := strings.Contains(fmt.Sprint(err), connecttest.ClientSecret)
		if got != step.want || secret || err != nil && !sink.IsUnreachable(err) {
			t.Errorf("%+v: %s: %v", step, got, err)
		}
	}
}

func TestTokenFailureAfterTheFirstLoginBlamesNoMessage(t *testing.T) {
	t.Parallel()
	issuer := connecttest.StartIssuer(t)
	issuer.Lifetime.Store(1) // each connection needs a new token
	var logins atomic.Int32
	s := oauthSink(t, issuer, func(string) bool {
		logins.Add(1)
		issuer.Status.Store(503)
		return true
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	go func() {
		select {
		case <-issuer.Failed:
			cancel() // in place of the connector's timeout
		case <-ctx.Done():
		}
	}()
	batch := connecttest.Records(t, s, "1")
	err := s.Store(ctx, batch)
	if batch[0].Settled() || !sink.IsUnreachable(err) || logins.Load() != 1 {
		t.Errorf("%+v after %d logins: %v", batch[0], logins.Load(), err)
	}
}
