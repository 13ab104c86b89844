package sink

import "github.com/flotilla-mqtt/flotilla/internal/connect/rule"

// Row is the data of a record for a table. Values has the order of Columns.
type Row struct {
	Table   string
	Columns []string
	Values  []any
	// Arrival lists the columns that differ between the deliveries of a message; see rule.Value.MaskArrival.
	Arrival []string
	// Alone says that the target retries the row in an insert of its own.
	Alone bool
}

// Fill evaluates each column.
func (r *Row) Fill(in *rule.Input, values map[string]*rule.Value) (err error) {
	r.Values = make([]any, len(r.Columns))
	for i, name := range r.Columns {
		if r.Values[i], err = values[name].Eval(in); err != nil {
			return err
		}
		if _, varies := values[name].MaskArrival(in, r.Values[i]).(rule.Arrival); varies {
			r.Arrival = append(r.Arrival, name)
		}
	}
	return nil
}

// MarshalJSON shows the row in a dry run.
func (r *Row) MarshalJSON() ([]byte, error) {
	values := map[string]any{}
	for i, name := range r.Columns {
		rule.Embed(values, name, r.Values[i])
	}
	return rule.JSON(map[string]any{"table": r.Table, "row": values})
}

// ByTable groups records whose data is a *Row, and keeps their order within each table.
func ByTable(batch []*Record) map[string][]*Record {
	tables := map[string][]*Record{}
	for _, r := range batch {
		name := r.Data.(*Row).Table
		tables[name] = append(tables[name], r)
	}
	return tables
}
