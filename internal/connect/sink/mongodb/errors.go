package mongodb

import (
	"errors"
	"fmt"
	"net"
	"slices"

	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/x/mongo/driver"
	"go.mongodb.org/mongo-driver/v2/x/mongo/driver/topology"

	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

const (
	unauthorized = 13
	tooDeep      = 15
	tooLarge     = 10334
	duplicateKey = 11000
)

var (
	// Bad value, type, nesting, field name (three), shard key, validator, parallel arrays, size, unique index,
	// geo index, text index (two), index key size, 2d index (four), hashed index.
	documentErrors = []int{
		2, 14, tooDeep, 52, 56, 57, 61, 121, 171, tooLarge, duplicateKey, 16755, 17261, 17262, 17280,
		13026, 13027, 13068, 16804, 16766,
	}
	// Geo index (three) and an indexed array in a time series. The server also reports these for the good documents
	// of the same bucket.
	bucketErrors = []int{167551, 183493, 183934, 5930501}
	// Permission, invalid name, a view.
	collectionErrors = []int{unauthorized, 73, 166}
	// Unknown user, failed login, unknown mechanism, any error of Atlas, a database name in another case.
	setupErrors = []int{11, 18, 334, 8000, 13297}
	// Unreachable shard (five), timeout (three), shutdown (two), no primary (five), blocked writes, full disk.
	outageErrors = []int{6, 7, 89, 133, 9001, 24, 50, 262, 91, 11600, 189, 10107, 11602, 13435, 13436, 371, 14031}
)

func hasCode(err error, codes ...int) bool {
	if reply, ok := errors.AsType[mongo.ServerError](err); ok && slices.ContainsFunc(codes, reply.HasErrorCode) {
		return true
	}
	login, ok := errors.AsType[driver.Error](err)
	return ok && slices.Contains(codes, int(login.Code))
}

func isDNS(err error) bool { return errors.As(err, new(*net.DNSError)) }

// classify is for an error of the whole command, where a bad value may be the write concern and not a document.
func (s *Sink) classify(err error) error {
	switch {
	case hasCode(err, tooDeep, tooLarge):
		return sink.Reject(err)
	case hasCode(err, collectionErrors...):
		return sink.Misdirected(s.keys.Collection, err)
	case hasCode(err, setupErrors...):
		return sink.Refuse(err)
	case hasCode(err, outageErrors...), mongo.IsNetworkError(err), mongo.IsTimeout(err):
		return sink.Outage(err)
	default:
		return err
	}
}

// classifyLogin never blames a message. It unwraps the error of a server, which may be an untrusted certificate.
func classifyLogin(err error) error {
	if selection, ok := errors.AsType[topology.ServerSelectionError](err); ok {
		for _, server := range selection.Desc.Servers {
			if server.LastError != nil {
				return fmt.Errorf("no primary is reachable: %s: %w", server.Addr, server.LastError)
			}
		}
	}
	if hasCode(err, setupErrors...) || hasCode(err, unauthorized) {
		return sink.Refuse(err)
	}
	return err
}
