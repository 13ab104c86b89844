package mongodb

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/readconcern"

	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// Probe checks the login, the primary, the majority, the privileges and the collection.
func (s *Sink) Probe(ctx context.Context) error {
	if err := s.connect(ctx); err != nil {
		return err
	}
	var hello struct {
		Primary bool   `bson:"isWritablePrimary"`
		Set     string `bson:"setName"`
	}
	if err := s.db.RunCommand(ctx, bson.M{"hello": 1}).Decode(&hello); err != nil {
		return err
	}
	if !hello.Primary {
		return sink.Refuse(errors.New("the server is not the primary: list the members of the replica set in url"))
	}
	name, _ := s.keys.Collection.Constant()
	if err := s.probePrivileges(ctx, name); err != nil {
		return err
	}
	problems := errors.Join(s.probeDatabase(ctx), s.probeCollection(ctx, name))
	if problems != nil || hello.Set == "" {
		return problems
	}
	return s.probeMajority(ctx)
}

// probeMajority finds a primary that cannot commit, because it owes its majority to an arbiter. A linearizable
// read waits like a write, also in a collection that does not exist.
func (s *Sink) probeMajority(ctx context.Context) error {
	in := s.db.Collection("flotilla-check", options.Collection().SetReadConcern(readconcern.Linearizable()))
	switch err := in.FindOne(ctx, bson.M{"_id": ""}).Err(); {
	case mongo.IsTimeout(err):
		return fmt.Errorf("no majority of the replica set confirms writes: %w", err)
	case err != nil && !errors.Is(err, mongo.ErrNoDocuments):
		sink.Unverified(ctx, "whether a majority confirms writes, because a linearizable read failed: %.60v", err)
	}
	return nil
}

func (s *Sink) probeDatabase(ctx context.Context) error {
	names, _ := s.db.Client().ListDatabaseNames(ctx, bson.M{}) // the user may not see other databases
	for _, name := range names {
		if name != s.keys.Database && strings.EqualFold(name, s.keys.Database) {
			return sink.Refuse(fmt.Errorf("the database %s exists, and names cannot differ only in case", name))
		}
	}
	return nil
}

type privilege struct {
	Resource struct {
		// An empty name matches all. Both are nil for resources such as the cluster.
		DB, Collection *string
		Any            bool `bson:"anyResource"`
	}
	Actions []string
}

// probePrivileges accepts a privilege on any collection if the name is empty.
func (s *Sink) probePrivileges(ctx context.Context, name string) error {
	var status struct {
		Info struct {
			Users      []bson.Raw  `bson:"authenticatedUsers"`
			Privileges []privilege `bson:"authenticatedUserPrivileges"`
		} `bson:"authInfo"`
	}
	command := bson.D{{Key: "connectionStatus", Value: 1}, {Key: "showPrivileges", Value: true}}
	if err := s.db.RunCommand(ctx, command).Decode(&status); err != nil {
		return err
	}
	matches := func(granted *string, name string) bool {
		return granted != nil && (*granted == "" || name == "" || *granted == name)
	}
	may := func(action string) bool {
		return slices.ContainsFunc(status.Info.Privileges, func(p privilege) bool {
			return (slices.Contains(p.Actions, action) || slices.Contains(p.Actions, "anyAction")) &&
				(p.Resource.Any || matches(p.Resource.DB, s.keys.Database) && matches(p.Resource.Collection, name))
		})
	}
	switch {
	case len(status.Info.Users) == 0: // probeCollection fails if the server requires a login
	case !may("insert"):
		return sink.Refuse(fmt.Errorf("the user lacks the privilege insert on %s.%s", s.keys.Database, name))
	case !may("find"):
		sink.Advise(ctx, "%s", sink.CannotCompare("the privilege find"))
	}
	return nil
}

func (s *Sink) probeCollection(ctx context.Context, name string) error {
	found, err := s.db.ListCollectionSpecifications(ctx, bson.M{"name": name})
	restricted := hasCode(err, unauthorized)
	if restricted {
		found, err = s.db.ListCollectionSpecifications(ctx, bson.M{"name": name},
			options.ListCollections().SetNameOnly(true).SetAuthorizedCollections(true))
	}
	switch {
	case err != nil:
		return classifyLogin(err)
	case name == "":
		sink.Unverified(ctx, "the collection, because its name is an expression")
	case len(found) == 0:
		sink.Advise(ctx, "the collection %s.%s does not exist, so the first message creates it", s.keys.Database, name)
	case found[0].Type == "view":
		return sink.Refuse(fmt.Errorf("%s is a view, not a collection", name))
	case restricted:
		sink.Unverified(ctx, "the collection's options, because the user lacks the privilege listCollections")
	default:
		return errors.Join(s.probeOptions(ctx, found[0].Options), s.probeIndexes(ctx, name))
	}
	return nil
}

// probeOptions looks for fields that the collection requires and the rule does not provide.
func (s *Sink) probeOptions(ctx context.Context, raw bson.Raw) error {
	var o struct {
		TimeSeries struct {
			Field string `bson:"timeField"`
		}
		Validator *struct {
			Schema struct{ Required []string } `bson:"$jsonSchema"`
		}
		Level  string `bson:"validationLevel"`
		Action string `bson:"validationAction"`
	}
	if err := bson.Unmarshal(raw, &o); err != nil {
		return fmt.Errorf("read the collection's options: %w", err)
	}
	var required []string
	if o.Validator != nil && o.Level != "off" && o.Action != "warn" {
		sink.Unverified(ctx, "whether the values pass the collection's validator, because they depend on the message")
		required = o.Validator.Schema.Required
		kind, single := raw.Lookup("validator", "$jsonSchema", "properties", "_id", "bsonType").StringValueOK()
		if single && kind != "string" {
			return sink.Refuse(fmt.Errorf("the validator requires %s for _id, but the message ID is a string", kind))
		}
	}
	if o.TimeSeries.Field != "" {
		sink.Advise(ctx, "a time series collection has no unique _id, so a redelivered message is stored again")
		required = append(required, o.TimeSeries.Field)
		if err := s.probeTimeField(ctx, o.TimeSeries.Field); err != nil {
			return err
		}
	}
	for _, name := range required {
		if name == "_id" || slices.Contains(s.fields, name) {
			continue
		}
		if s.keys.AllFields == nil {
			return sink.Refuse(fmt.Errorf("the collection requires the field %s, which document lacks", name))
		}
		sink.Unverified(ctx, "whether all_fields provides the required field %s", name)
	}
	return nil
}

func (s *Sink) probeTimeField(ctx context.Context, name string) error {
	const advice = "the time field %s must be a date, and JSON has none: set it in document with time, date or fromUnix"
	value := s.keys.Document[name]
	example, known := value.Example()
	if value == nil || !known {
		sink.Advise(ctx, advice, name)
	} else if _, isTime := example.(time.Time); !isTime {
		return sink.Refuse(fmt.Errorf(advice, name))
	}
	return nil
}

// probeIndexes looks for a unique index that admits only one message, because the rule sets none of its fields.
func (s *Sink) probeIndexes(ctx context.Context, collection string) error {
	if s.keys.AllFields != nil {
		return nil
	}
	var indexes []struct {
		Name           string
		Key            bson.D
		Unique, Sparse bool
		Filter         bson.Raw `bson:"partialFilterExpression"`
	}
	cursor, err := s.db.Collection(collection).Indexes().List(ctx)
	if err == nil {
		err = cursor.All(ctx, &indexes)
	}
	if hasCode(err, unauthorized) {
		sink.Unverified(ctx, "the unique indexes, because the user lacks the privilege listIndexes")
		return nil
	}
	isSet := func(key bson.E) bool {
		field, _, _ := strings.Cut(key.Key, ".")
		return field == "_id" || slices.Contains(s.fields, field)
	}
	for _, index := range indexes {
		if index.Unique && !index.Sparse && index.Filter == nil && !slices.ContainsFunc(index.Key, isSet) {
			return sink.Refuse(fmt.Errorf("document has no field of the unique index %s", index.Name))
		}
	}
	return err
}
