package mongodb

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// conflict is a record that has violated a unique index. The server names only one, and a redelivered message
// violates them all.
type conflict struct {
	record *sink.Record
	err    mongo.WriteError
}

// settleConflicts compares each document with the one that has its _id. If they differ, it inserts the variant.
func (s *Sink) settleConflicts(ctx context.Context, in *mongo.Collection, conflicts []conflict) error {
	if len(conflicts) == 0 {
		return nil
	}
	equal, err := compareStored(ctx, in, conflicts)
	if err != nil && !hasCode(err, unauthorized) {
		return sink.Outage(fmt.Errorf("look for a duplicate: %w", err))
	}
	if err != nil && !s.warned {
		s.warned = true
		s.warn(sink.CannotCompare("the privilege find on " + in.Name()))
	}
	var variants []*sink.Record
	for _, c := range conflicts {
		r, d := c.record, c.record.Data.(*document)
		taken, _ := c.err.Raw.Lookup("keyValue", "_id").StringValueOK()
		switch same, found := equal[d]; {
		case err != nil && taken == d.id:
			r.Rejected = sink.Uncompared(c.err)
		case err != nil:
			r.Rejected = sink.Reject(fmt.Errorf("the user needs the privilege find to recognize a duplicate: %w", c.err))
		case !found && (d.variant || taken == d.id): // the stored document may have been changed or deleted
			r.Rejected = sink.Collision(c.err)
		case !found:
			r.Rejected = sink.Reject(c.err)
		case same || d.variant:
			r.Stored, r.Repeated = true, true
		default:
			if err := d.becomeVariant(); err != nil {
				r.Rejected = sink.Reject(err)
			} else {
				variants = append(variants, r)
			}
		}
	}
	if len(variants) == 0 {
		return nil
	}
	return s.insert(ctx, in, variants)
}

// compareStored has a result for each document whose _id exists in the collection.
func compareStored(ctx context.Context, in *mongo.Collection, conflicts []conflict) (map[*document]bool, error) {
	var ids []string
	byID := map[string][]*document{}
	for _, c := range conflicts {
		d := c.record.Data.(*document)
		ids, byID[d.id] = append(ids, d.id), append(byID[d.id], d)
	}
	cursor, err := in.Find(ctx, bson.M{"_id": bson.M{"$in": ids}})
	if err != nil {
		return nil, err
	}
	defer func() { _ = cursor.Close(ctx) }() // the server also expires it
	equal := map[*document]bool{}
	for cursor.Next(ctx) {
		id, _ := cursor.Current.Lookup("_id").StringValueOK()
		for _, d := range byID[id] {
			equal[d] = equal[d] || d.matches(cursor.Current)
		}
	}
	return equal, cursor.Err()
}

func (d *document) matches(stored bson.Raw) bool { return fits(d.pattern, stored) }

// fits reports whether two documents or arrays are equal wherever the pattern is defined.
func fits(pattern, stored bson.Raw) bool {
	wanted, _ := pattern.Elements() // Render has encoded it
	found, err := stored.Elements()
	return err == nil && slices.EqualFunc(wanted, found, func(a, b bson.RawElement) bool {
		switch want, got := a.Value(), b.Value(); {
		case a.Key() != b.Key():
			return false
		case want.Type == bson.TypeEmbeddedDocument, want.Type == bson.TypeArray:
			return want.Type == got.Type && fits(want.Value, got.Value)
		default:
			return want.Type == bson.TypeUndefined || want.Equal(got)
		}
	})
}

// becomeVariant appends a hash of the content to the _id, which is the first field.
func (d *document) becomeVariant() error {
	sum := sha256.Sum256(d.pattern)
	id := fmt.Sprintf("%s:%x", d.id, sum[:12])
	fields := bson.D{{Key: "_id", Value: id}}
	elements, _ := d.encoded.Elements() // Render has encoded it
	for _, e := range elements[1:] {
		fields = append(fields, bson.E{Key: e.Key(), Value: e.Value()})
	}
	encoded, err := marshal(fields)
	if err == nil {
		d.id, d.encoded, d.variant = id, encoded, true
	}
	return err
}
