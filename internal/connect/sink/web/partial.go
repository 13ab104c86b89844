package web

import (
	"cmp"
	"context"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// InfluxDB 3 rejects a whole batch for one bad line, and confirms a good write only at its next WAL flush, so
// halving a batch takes a second for each part. Its own write API names the bad lines.

func partialURL(keys *config.Influx) string {
	to, query := keys.Base.JoinPath("api/v3/write_lp"), keys.Base.Query()
	database := cmp.Or(keys.Bucket, keys.Database)
	if keys.RetentionPolicy != "" || strings.Contains(database, "/") { // that API may mean another database
		return ""
	}
	query.Set("db", database)
	query.Set("precision", "nanosecond")
	query.Set("accept_partial", "true")
	to.RawQuery = query.Encode()
	return to.String()
}

// storeGoodLines settles a rejected batch, or returns the rejection. The list of bad lines is only a hint, since
// it may be cut short or count a line break in a string: the usual API confirms the result for every record.
func (x *Influx) storeGoodLines(ctx context.Context, batch []*sink.Record, rejection error) error {
	for _, r := range x.badLines(ctx, batch) {
		err := x.post(ctx, lines(r))
		if !sink.IsRejection(err) {
			return cmp.Or(err, rejection)
		}
		r.Rejected = err
	}
	good := slices.DeleteFunc(slices.Clone(batch), (*sink.Record).Settled)
	switch len(good) {
	case len(batch):
		return rejection
	case 0:
		return nil
	default:
		return x.post(ctx, lines(good...))
	}
}

func (x *Influx) badLines(ctx context.Context, batch []*sink.Record) (bad []*sink.Record) {
	res, answer, err := x.exchange(ctx, http.MethodPost, x.partial, plainText(), lines(batch...))
	if err != nil {
		return nil
	}
	if sink.IsRefusal(x.judge(res, answer)) {
		x.partial = ""
		return nil
	}
	named := map[string]bool{}
	for _, match := range lineNumber.FindAllSubmatch(answer, -1) {
		named[string(match[1])] = true
	}
	for i, r := range batch {
		if named[strconv.Itoa(i+1)] {
			bad = append(bad, r)
		}
	}
	return bad
}

// lineNumber also works on the start of a long response, which is not valid JSON.
var lineNumber = regexp.MustCompile(`"line_number":\s*(\d+)\D`)
