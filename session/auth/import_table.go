package auth

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// table is a CSV file or a JSON list of users.
type table struct {
	rows   []emqxUser
	unused map[string]bool // names of the columns that no field takes
	// missing has the columns in which an exporting program has written a stand-in for a value.
	missing map[string]bool
}

var (
	// standIn matches what databases, scripts and spreadsheets write for a value that they do not have or show.
	standIn = regexp.MustCompile(`^(?:[(<\[]?(?:NULL|null|nil)[)>\]]?|None|NaN|nan|<?NA>?|N/A|n/a|undefined|-+|\*+|` +
		`#(?:N/A|NV|[A-Z/0]+[!?]|#+)|\d(?:[.,]\d+)?E\+\d+)$`)
	// typeName matches what PowerShell and JavaScript write for an object. PowerShell quotes every cell.
	typeName = regexp.MustCompile(`^(?:System\.[A-Z][\w.]*(?:\[\])?|\[object Object\])$`)
)

// isMissing reports whether a cell stands for a missing value. As a password, everybody could guess it.
func isMissing(column, cell string, quoted bool) bool {
	credential := column == "password" || column == "password_hash" || column == "salt"
	switch {
	case quoted:
		return credential && typeName.MatchString(cell)
	case cell == "NULL" || cell == `\N`:
		return column != "user_id" && new(emqxUser).field(column) != nil
	}
	return credential && (standIn.MatchString(cell) || typeName.MatchString(cell))
}

// csvRows reads a table whose header is its first line that is not empty. titled means that a title was above it.
func csvRows(text []byte, titled bool) (table, error) {
	t := table{unused: map[string]bool{}, missing: map[string]bool{}}
	r, columns, err := csvHeader(text)
	if err != nil {
		return t, err
	}
	lines := bytes.Split(text, []byte("\n"))
	for {
		cells, err := r.Read()
		if errors.Is(err, io.EOF) {
			return t, nil
		}
		if (err == nil || errors.Is(err, csv.ErrFieldCount)) && strings.TrimSpace(strings.Join(cells, "")) == "" {
			continue // an empty row of a spreadsheet
		}
		if again, _ := columnNames(cells); namesCredentials(again) || titlesCredentials(columns, cells) {
			// In joined files, other columns would be misread, and a second title would look like a user.
			if line, _ := r.FieldPos(0); titled || !slices.Equal(again, columns) {
				return t, fmt.Errorf("line %d: another header begins here: import each list from its own file", line)
			}
			continue
		}
		if bad, ok := errors.AsType[*csv.ParseError](err); ok && bad.StartLine == bad.Line {
			t.rows = append(t.rows, emqxUser{place: "line", number: bad.Line, err: bad.Err})
			continue
		} else if err != nil {
			return t, err // an open quote has swallowed the following lines
		}
		u := emqxUser{place: "line"}
		u.number, _ = r.FieldPos(0)
		for i, cell := range cells {
			line, column := r.FieldPos(i)
			quoted := column <= len(lines[line-1]) && lines[line-1][column-1] == '"'
			if !quoted {
				cell = strings.TrimSpace(cell) // only a quoted cell keeps the spaces around it
			}
			if isMissing(columns[i], cell, quoted) {
				cell, t.missing[columns[i]] = "", true
			}
			if field := u.field(columns[i]); field != nil {
				*field = cell
			} else {
				t.unused[columns[i]] = true
			}
		}
		t.rows = append(t.rows, u)
	}
}

func jsonRows(text []byte) (table, error) {
	t := table{unused: map[string]bool{}}
	var entries []any
	if bad, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(text, &entries)); ok {
		return t, fmt.Errorf("invalid JSON after byte %d", bad.Offset)
	}
	for i, entry := range entries {
		u := emqxUser{place: "entry", number: i + 1}
		u.err = t.readObject(entry, &u)
		t.rows = append(t.rows, u)
	}
	return t, nil
}

func (t *table) readObject(entry any, u *emqxUser) error {
	object, ok := entry.(map[string]any)
	if !ok {
		return errors.New("it is not an object")
	}
	keys := slices.Sorted(maps.Keys(object))
	columns, err := columnNames(keys)
	if err != nil {
		return err
	}
	for i, column := range columns {
		value := object[keys[i]]
		text, isText := value.(string)
		switch field := u.field(column); {
		case field == nil:
			t.unused[column] = true
		case column == "is_superuser":
			*field = fmt.Sprint(value)
		case isText || value == nil:
			*field = text
		case column == "groups":
			list, _ := value.([]any)
			for _, g := range list {
				*field += fmt.Sprintf("%v,", g)
			}
			if list == nil {
				t.unused[column] = true
			}
		default:
			return fmt.Errorf("%s is not a string", column)
		}
	}
	return nil
}
