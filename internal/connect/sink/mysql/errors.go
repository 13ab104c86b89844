package mysql

import (
	"errors"
	"slices"

	driver "github.com/go-sql-driver/mysql"

	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

const duplicateEntry, tableDenied, columnDenied = 1062, 1142, 1143

// These error numbers have a SQLSTATE that says too little, or the wrong thing.
var (
	// Disk full, storage engine, table full, lock timeout, read-only (three forms), Galera node not ready.
	outageErrors = []uint16{1021, 1030, 1114, 1205, 1290, 1792, 1836, 1047}
	// Out of memory (two), too many connections (two), user limit, killed (two), statement timeout (two).
	busyErrors = []uint16{1037, 1041, 1040, 1203, 1226, 1317, 1927, 1969, 3024}
	// Row too large, packet too large, truncated, character set (three), no partition, CHECK in MySQL.
	rowErrors = []uint16{1118, 1153, 1265, 1267, 1366, 3988, 1526, 3819}
	// A column without a default, a view that cannot be written (two), a generated column (two).
	tableErrors = []uint16{1364, 1288, 1471, 1906, 3105}
)

func isDuplicate(err error) bool {
	reply, ok := errors.AsType[*driver.MySQLError](err)
	return ok && reply.Number == duplicateEntry
}

func isDenied(err error) bool {
	reply, ok := errors.AsType[*driver.MySQLError](err)
	return ok && (reply.Number == tableDenied || reply.Number == columnDenied)
}

func isBusy(reply *driver.MySQLError) bool {
	class := string(reply.SQLState[:2])
	return slices.Contains(busyErrors, reply.Number) || class == "08" || class == "40" // connection, deadlock
}

// classify goes by the error number, and then by the class of SQLSTATE.
func (s *Sink) classify(err error) error {
	if errors.Is(err, driver.ErrPktTooLarge) {
		return sink.Reject(err)
	}
	reply, ok := errors.AsType[*driver.MySQLError](err)
	if !ok {
		return err
	}
	switch class := string(reply.SQLState[:2]); {
	case slices.Contains(outageErrors, reply.Number):
		return sink.Outage(err)
	case slices.Contains(rowErrors, reply.Number):
		return sink.Reject(err)
	case isBusy(reply):
		return &sink.BusyError{Err: err}
	case slices.Contains(tableErrors, reply.Number), class == "42": // table, column, permission
		return sink.Misdirected(s.keys.Table, err)
	case class == "22", class == "23", class == "44", class == "45": // data, constraint, check option, SIGNAL
		return sink.Reject(err)
	case class == "28": // login
		return sink.Refuse(err)
	default:
		return err
	}
}

// loginErrors are the driver's own reasons why a login cannot work.
var loginErrors = []error{
	driver.ErrNoTLS, driver.ErrCleartextPassword, driver.ErrOldPassword, driver.ErrUnknownPlugin,
}

// classifyLogin never blames a message.
func classifyLogin(err error) error {
	reply, replied := errors.AsType[*driver.MySQLError](err)
	temporary := replied && (isBusy(reply) || slices.Contains(outageErrors, reply.Number))
	is := func(kind error) bool { return errors.Is(err, kind) }
	if replied && !temporary || slices.ContainsFunc(loginErrors, is) {
		return sink.Refuse(err)
	}
	return err
}
