package mongodb

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// maxCommandBytes keeps the driver from splitting an insert. If it does, a write error in a later part hides
// the write concern error of an earlier one.
const maxCommandBytes = 8 << 20

// Sink is one client of a MongoDB deployment.
type Sink struct {
	keys   *config.MongoDB
	fields []string
	db     *mongo.Database
	// hashed is the payload that documentID has hashed last.
	hashed []byte
	hash   [sha256.Size]byte
	warn   func(string)
	warned bool
}

var (
	_ sink.Sink   = (*Sink)(nil)
	_ sink.Warner = (*Sink)(nil)
)

// New checks the name of the collection, and the URL unless that needs DNS. It does not connect yet.
func New(keys *config.MongoDB) (*Sink, error) {
	s := &Sink{keys: keys, fields: keys.Document.Names(), warn: func(string) {}}
	if name, constant := keys.Collection.Constant(); constant {
		if err := s.checkCollection(name); err != nil {
			return nil, fmt.Errorf("to.mongodb.collection: %w", err)
		}
	}
	skippedPassword := keys.PasswordFile != "" && keys.Password == nil // in a dry run
	if strings.HasPrefix(keys.URL, "mongodb://") && !skippedPassword {
		if _, err := clientOptions(keys); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// OnWarning implements sink.Warner.
func (s *Sink) OnWarning(warn func(string)) { s.warn = warn }

// Store inserts the documents of each collection.
func (s *Sink) Store(ctx context.Context, batch []*sink.Record) error {
	if err := s.connect(ctx); err != nil {
		return sink.Unreachable(err)
	}
	for len(batch) > 0 {
		var command, rest []*sink.Record
		name, size := batch[0].Data.(*document).collection, 0
		for i, r := range batch {
			d := r.Data.(*document)
			if d.collection == name {
				size += len(d.encoded)
			}
			if i == 0 || d.collection == name && size <= maxCommandBytes {
				command = append(command, r)
			} else {
				rest = append(rest, r)
			}
		}
		if err := s.insert(ctx, s.db.Collection(name), command); err != nil {
			if !sink.IsRejection(err) {
				s.Close() // the next attempt tells an unreachable server from a failing write
			}
			return err
		}
		batch = rest
	}
	return nil
}

// insert marks no record unless the write concern is satisfied. That includes duplicates, whose original may
// not have reached a majority either.
func (s *Sink) insert(ctx context.Context, to *mongo.Collection, records []*sink.Record) (failed error) {
	documents := make([]bson.Raw, len(records))
	for i, r := range records {
		documents[i] = r.Data.(*document).encoded
	}
	_, err := to.InsertMany(ctx, documents, options.InsertMany().SetOrdered(false))
	reply, _ := errors.AsType[mongo.BulkWriteException](err)
	if reply.WriteConcernError != nil {
		return sink.Outage(fmt.Errorf("a majority has not confirmed the write: %w", reply.WriteConcernError))
	}
	if err != nil && len(reply.WriteErrors) == 0 {
		return s.classify(err)
	}
	results := map[int]mongo.WriteError{}
	for _, e := range reply.WriteErrors {
		if !hasCode(e.WriteError, documentErrors...) && !hasCode(e.WriteError, bucketErrors...) {
			return s.classify(e.WriteError) // the server may have skipped the later documents
		}
		results[e.Index] = e.WriteError
	}
	var conflicts []conflict
	inserted := map[string]bson.Raw{}
	for i, r := range records {
		d := r.Data.(*document)
		switch e, bad := results[i]; {
		case !bad:
			r.Stored, inserted[d.id] = true, d.encoded
		case e.Code == duplicateKey && d.matches(inserted[d.id]):
			r.Stored, r.Repeated = true, true
		case e.Code == duplicateKey:
			conflicts = append(conflicts, conflict{r, e})
		case hasCode(e, bucketErrors...):
			failed = cmp.Or(failed, sink.Reject(e)) // the flow splits the records that stay open
		default:
			r.Rejected = sink.Reject(e)
		}
	}
	return cmp.Or(s.settleConflicts(ctx, to, conflicts), failed)
}
