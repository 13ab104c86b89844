package clickhouse

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"

	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

var errNil = errors.New("the value is nil: use a Nullable column, or give a default with ??")

var (
	// Values that cannot be parsed or converted, division by zero, throwIf, a constraint.
	rowErrors = []int{6, 25, 26, 27, 38, 41, 69, 70, 72, 117, 130, 131, 190, 321, 349, 376, 407, 467, 675, 676, 691,
		441, 632, 153, 395, 469}
	// Missing or computed column (five), an engine without inserts, missing table, missing privilege.
	tableErrors = []int{8, 10, 16, 44, 47, 48, unknownTable, 497}
	// Missing database, unknown setting, read-only user, login (five), forbidden database, settings constraint.
	setupErrors = []int{unknownDatabase, 115, 164, 192, 193, 194, 195, 516, 291, 452}
	// Disk (three), timeout, quota, too many queries, network (three), Keeper (two), read-only replica, too many
	// parts, quorum (three), object storage, lock timeout, overload (four).
	outageErrors = []int{75, 76, 243, 159, 201, 202, 209, 210, 279, 225, 999, 242, 252, 285, 286, 319,
		499, 473, 439, 574, 692, 745}
)

const (
	earlyEnd        = 32
	unknownTable    = 60
	unknownDatabase = 81
	memoryLimit     = 241
	tooManyParts    = 252
)

// blamesRows reports whether the rows caused an error, so that the flow must split the batch. Two codes also
// occur in an outage, and only their text differs.
func blamesRows(code int, text []byte) bool {
	return slices.Contains(rowErrors, code) || code == earlyEnd && bytes.Contains(text, []byte("Cannot parse")) ||
		code == tooManyParts && bytes.Contains(text, []byte("Too many partitions"))
}

var (
	codePattern = regexp.MustCompile(`Code: (\d+)`)
	viewPattern = regexp.MustCompile(`while pushing to view ([^\s,:]*[^\s,:.])`)
)

// replyError is a failed response. It wraps the classified error.
type replyError struct {
	error
	code   int
	inView bool
}

func (e replyError) Unwrap() error { return e.error }

func lacksTable(err error) bool {
	reply, _ := errors.AsType[replyError](err)
	return reply.code == unknownTable || reply.code == unknownDatabase
}

// failedInView reports whether an insert has failed in a materialized view, so that the table may have its rows.
func failedInView(err error) bool {
	reply, _ := errors.AsType[replyError](err)
	return reply.inView
}

// failure classifies a response by ClickHouse's error code. The status says little: most errors have 500, and
// one that occurs after the headers were sent has 200.
func (s *Sink) failure(res *http.Response, body []byte) error {
	code, _ := strconv.Atoi(res.Header.Get(exceptionHeader)) // old servers do not send it
	if at := codePattern.FindSubmatchIndex(body); at != nil && code == 0 {
		code, _ = strconv.Atoi(string(body[at[2]:at[3]]))
		body = body[at[0]:]
	}
	err := fmt.Errorf("%s: %d %s", s.keys.Base.Host, res.StatusCode, message.Line(string(body)))
	view := viewPattern.FindSubmatch(body)
	if view != nil { // the name is at the end of the text, which Line may cut
		err = fmt.Errorf("materialized view %.100s: %w", message.Line(string(view[1])), err)
	}
	if view != nil && slices.Contains(tableErrors, code) { // no message has chosen what the view reads or writes
		err = sink.Refuse(err)
	} else {
		err = s.classify(err, res.StatusCode, code, body)
	}
	return replyError{err, code, view != nil}
}

func (s *Sink) classify(err error, status, code int, body []byte) error {
	switch {
	case blamesRows(code, body), status == http.StatusRequestEntityTooLarge:
		return sink.Reject(err)
	case slices.Contains(tableErrors, code):
		return sink.Misdirected(s.keys.Table, err)
	case slices.Contains(setupErrors, code):
		return sink.Refuse(err)
	case slices.Contains(outageErrors, code):
		return sink.Outage(err)
	case code != 0 && code != memoryLimit:
		return err
	case code == memoryLimit, status >= 500, status == http.StatusRequestTimeout, status == http.StatusTooManyRequests:
		return &sink.BusyError{Err: err}
	default:
		return sink.Refuse(fmt.Errorf("not a reply of ClickHouse's HTTP interface: %w", err))
	}
}
