package mysql

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// write is a row in the form of its table, and what has become of it in the open transaction.
type write struct {
	args     []any
	arrival  []string // see sink.Row
	bytes    int
	rejected error
	repeated bool
}

const (
	// valueOverhead covers a number, or the quotes around a text, and the name of its column.
	valueOverhead = 64
	// statementOverhead covers the rest of a statement.
	statementOverhead = 1024
)

func (t *table) convert(r *sink.Row) *write {
	w := &write{args: make([]any, len(t.columns)), arrival: r.Arrival}
	for i, c := range t.columns {
		arg, err := c.convert(r.Values[i])
		if err != nil {
			return &write{rejected: sink.Reject(fmt.Errorf("column %s (%s): %w", c.name, c.kind, err))}
		}
		switch w.args[i] = arg; arg := arg.(type) {
		case string:
			w.bytes += len(arg)
		case []byte:
			w.bytes += len(arg)
		}
		w.bytes += valueOverhead
	}
	if w.bytes+statementOverhead > t.conn.maxPacket { // the server would close the connection
		w.rejected = sink.Reject(fmt.Errorf("the row has about %d bytes, and max_allowed_packet is %d",
			w.bytes, t.conn.maxPacket))
	}
	return w
}

// commit stores the rows in one transaction.
func (t *table) commit(ctx context.Context, writes []*write) error {
	writes = slices.DeleteFunc(slices.Clone(writes), func(w *write) bool { return w.rejected != nil })
	if len(writes) == 0 {
		return nil
	}
	if err := t.conn.exec(ctx, "start transaction"); err != nil {
		return err
	}
	store := t.insertAll
	if t.version != nil {
		store = t.upsertAll
	}
	if err := store(ctx, writes); err != nil {
		return err
	}
	return t.conn.exec(ctx, "commit")
}

func (t *table) insert(ctx context.Context, writes ...*write) error {
	var args []any
	for _, w := range writes {
		args = append(args, w.args...)
	}
	values := "(?" + strings.Repeat(", ?", len(t.columns)-1) + ")"
	_, err := t.conn.change(ctx, fmt.Sprintf("insert into %s (%s) values %s%s",
		t.name, list(t.columns, "%s"), values, strings.Repeat(", "+values, len(writes)-1)), args)
	return err
}

// insertAll uses one statement if the rows fit into a packet and none conflicts. A conflict rolls back its
// statement, but not the transaction.
func (t *table) insertAll(ctx context.Context, writes []*write) error {
	size := statementOverhead
	for _, w := range writes {
		size += 2 * w.bytes // each byte may need an escape
	}
	if len(writes) > 1 && size <= t.conn.maxPacket {
		if err := t.insert(ctx, writes...); !isDuplicate(err) {
			return err
		}
	}
	for _, w := range writes {
		err := t.insert(ctx, w)
		if isDuplicate(err) {
			err = t.settleConflict(ctx, w, err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// settleConflict marks a row as repeated if the table has it already, and else as rejected. The error cannot
// decide that: it names only one of the violated keys, which may belong to a table that a trigger writes.
func (t *table) settleConflict(ctx context.Context, w *write, conflict error) error {
	for i := 0; i < len(t.ownKeys) && !t.unreadable; i++ {
		found, err := t.lockRow(ctx, t.ownKeys[i], w, "lock in share mode", t.compared...)
		if w.repeated = found; err != nil || found {
			return err
		}
	}
	for i := 0; i < len(t.ownKeys) && len(t.compared) > 0; i++ {
		if found, err := t.lockRow(ctx, t.ownKeys[i], w, "lock in share mode"); err != nil {
			return err
		} else if found && t.unreadable {
			w.rejected = sink.Uncompared(conflict)
			return nil
		} else if found {
			w.rejected = sink.Collision(fmt.Errorf("%w; a different row has this message ID (see conflict)", conflict))
			return nil
		}
	}
	if t.version == nil {
		conflict = fmt.Errorf("%w; if that key identifies a message, name it in conflict", conflict)
	}
	w.rejected = sink.Reject(conflict)
	return nil
}

// lockRow reports whether the table has a row with the key and the compared values of a write. A locking read
// also sees what another session has committed during this transaction.
func (t *table) lockRow(ctx context.Context, key []*column, w *write, mode string, compared ...*column) (bool, error) {
	where, args := matching(key, w)
	for _, c := range compared {
		if !slices.Contains(key, c) && !slices.Contains(w.arrival, c.name) {
			test, operands := c.equals(w.args[c.index])
			where, args = where+" and "+test, append(args, operands...)
		}
	}
	rows, err := t.conn.query(ctx, "select 1 from "+t.name+" where "+where+" limit 1 "+mode, args...)
	return len(rows) > 0, err
}

// upsertAll sorts the writes by key, so that all sessions lock rows in the same order. The sort is stable,
// because the first of two equal versions stays.
func (t *table) upsertAll(ctx context.Context, writes []*write) error {
	keys := make(map[*write]string, len(writes))
	for _, w := range writes {
		_, args := matching(t.ownKeys[0], w)
		keys[w] = fmt.Sprintln(args...)
	}
	slices.SortStableFunc(writes, func(a, b *write) int { return strings.Compare(keys[a], keys[b]) })
	for _, w := range writes {
		if err := t.upsert(ctx, w); isDuplicate(err) {
			w.rejected = sink.Reject(err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// upsert returns a duplicate entry if the new values violate another key.
func (t *table) upsert(ctx context.Context, w *write) error {
	if replaced, err := t.replaceOlder(ctx, w); replaced || err != nil {
		return err
	}
	// A failed INSERT would take a shared lock, and two sessions that hold one deadlock on the next UPDATE.
	found, err := t.lockRow(ctx, t.ownKeys[0], w, "for update")
	if err != nil {
		return err
	}
	if !found {
		conflict := t.insert(ctx, w)
		if !isDuplicate(conflict) {
			return conflict
		}
		if err := t.settleConflict(ctx, w, conflict); err != nil || !w.repeated {
			return err
		}
	}
	// The row is locked now, but another session may have inserted it with an older version meanwhile.
	replaced, err := t.replaceOlder(ctx, w)
	w.repeated = !replaced
	return err
}

// replaceOlder updates the row of a key if its version is less than the new one, or NULL.
func (t *table) replaceOlder(ctx context.Context, w *write) (bool, error) {
	var args []any
	updated := t.updated()
	for _, c := range updated {
		args = append(args, w.args[c.index])
	}
	where, key := matching(t.ownKeys[0], w)
	args = append(args, key...)
	older := ""
	for _, c := range t.version {
		older += fmt.Sprintf("(%[1]s is null or %[1]s < %[2]s or %[1]s = %[2]s and ", quote(c.name), c.operand())
		args = append(args, w.args[c.index], w.args[c.index])
	}
	older += "false" + strings.Repeat(")", len(t.version))
	matched, err := t.conn.change(ctx,
		fmt.Sprintf("update %s set %s where %s and %s", t.name, list(updated, "%s = ?"), where, older), args)
	return matched > 0, err
}

// matching returns the condition that a row has exactly the key of a write. Most collations take texts for
// equal that differ in case, accents or trailing spaces, but those are the keys of other messages.
func matching(key []*column, w *write) (where string, args []any) {
	var tests []string
	for _, c := range key {
		tests, args = append(tests, quote(c.name)+" = "+c.operand()), append(args, w.args[c.index])
		if c.class == classText {
			tests = append(tests, "cast(convert("+quote(c.name)+" using utf8mb4) as binary) = cast(? as binary)")
			args = append(args, w.args[c.index])
		}
	}
	return strings.Join(tests, " and "), args
}
