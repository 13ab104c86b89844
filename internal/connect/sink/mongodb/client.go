package mongodb

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/readconcern"
	"go.mongodb.org/mongo-driver/v2/mongo/readpref"
	"go.mongodb.org/mongo-driver/v2/mongo/writeconcern"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
)

const (
	// primaryWait is shorter than the driver's default, so that the status soon shows why there is no primary.
	primaryWait = 5 * time.Second
	closeWait   = time.Second
)

// clientOptions queries DNS for a mongodb+srv URL.
func clientOptions(keys *config.MongoDB) (*options.ClientOptions, error) {
	scheme, rest, _ := strings.Cut(keys.URL, "://")
	hasLogin := strings.Contains(rest, "@")
	if keys.Username != "" {
		if hasLogin {
			return nil, errors.New("to.mongodb: give the user either in the URL or in username")
		}
		// In the URL, the login is combined with authSource and authMechanism.
		rest = url.UserPassword(keys.Username, string(keys.Password)).String() + "@" + rest
	}
	o := options.Client().SetAppName("flotilla-connect").SetServerSelectionTimeout(primaryWait).
		SetRetryWrites(false).ApplyURI(scheme + "://" + rest)
	if err := o.Validate(); err != nil {
		if hasLogin && !isDNS(err) { // the error could quote a part of the password
			err = errors.New("invalid connection string: check its options, and percent-encode the password")
		}
		return nil, fmt.Errorf("to.mongodb.url: %w", err)
	}
	if w := o.WriteConcern; w != nil && (w.W != nil && w.W != "majority" || w.Journal != nil && !*w.Journal) {
		return nil, errors.New("to.mongodb.url: the connector always writes with w=majority and journal=true")
	}
	if keys.TLSConfig != nil {
		o.SetTLSConfig(keys.TLSConfig.Clone())
	}
	return o.SetWriteConcern(&writeconcern.WriteConcern{W: "majority", Journal: new(true)}).
		SetReadConcern(readconcern.Majority()).SetReadPreference(readpref.Primary()), nil
}

func (s *Sink) connect(ctx context.Context) error {
	if s.db != nil {
		return nil
	}
	o, err := clientOptions(s.keys)
	if err != nil {
		return err
	}
	client, err := mongo.Connect(o)
	if err != nil {
		return err
	}
	s.db = client.Database(s.keys.Database)
	if err = client.Ping(ctx, nil); err != nil {
		s.Close()
	}
	return classifyLogin(err)
}

// Close ends the connections.
func (s *Sink) Close() {
	if s.db != nil {
		ctx, cancel := context.WithTimeout(context.Background(), closeWait)
		defer cancel()
		_ = s.db.Client().Disconnect(ctx) // it closes the sockets in any case
		s.db = nil
	}
}
