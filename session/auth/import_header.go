package auth

import (
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// maxTitleLines is how many lines of text can be above the header of a table, besides comments and empty rows.
const maxTitleLines = 10

var withoutSeparators = strings.NewReplacer(" ", "", "_", "", "-", "")

// columnSpellings has the other titles of each column, without separators. The earlier one wins.
var columnSpellings = [][2]string{
	{"username", "user_id"}, {"userid", "user_id"}, {"passwordhash", "password_hash"}, {"issuperuser", "is_superuser"},
}

// columnNames returns titles in lower case and without spaces around them. Another spelling of a column, such as
// username or User Id for user_id, gets its name unless the table has that column too.
func columnNames(titles []string) ([]string, error) {
	names := make([]string, len(titles))
	var err error
	for i, title := range titles {
		names[i] = strings.ToLower(strings.TrimSpace(title))
		if slices.Contains(names[:i], names[i]) && new(emqxUser).field(names[i]) != nil {
			err = fmt.Errorf("it has two columns named %s", names[i])
		}
	}
	for _, s := range columnSpellings {
		i := slices.IndexFunc(names, func(name string) bool { return withoutSeparators.Replace(name) == s[0] })
		if i >= 0 && !slices.Contains(names, s[1]) {
			names[i] = s[1]
		}
	}
	return names, err
}

// namesCredentials reports whether columns are those of a complete header.
func namesCredentials(columns []string) bool {
	return slices.Contains(columns, "user_id") && (slices.Contains(columns, "password") || slices.Contains(columns, "password_hash"))
}

// credentialTitle matches what lists call the columns for names and passwords, in lower case and without separators.
var credentialTitle = regexp.MustCompile(`^(?:(?:user|login|account|client|device)(?:name|id)?|name|id|uid|e?mail|` +
	`(?:pass(?:word|wd|phrase)?|pwd?)(?:hash)?|hash|secret)$`)

// titlesCredentials reports whether a row has column titles in place of both its name and its password, such as
// login,pass. It is the header of another list, and everybody could guess such a login.
func titlesCredentials(columns, cells []string) bool {
	isTitle := func(column string) bool {
		i := slices.Index(columns, column)
		return i >= 0 && i < len(cells) && credentialTitle.MatchString(withoutSeparators.Replace(strings.ToLower(strings.TrimSpace(cells[i]))))
	}
	return isTitle("user_id") && (isTitle("password") || isTitle("password_hash"))
}

// isHeader reports whether a line is meant to name columns, even if it lacks one.
func isHeader(line string) bool {
	line = strings.ToLower(line)
	return !strings.ContainsAny(line, ":#") &&
		(strings.Contains(line, "user_id") || strings.Contains(line, "username") || strings.Contains(line, "password"))
}

// skipLines empties the first lines of a text, as long as skip accepts them. The line numbers stay the same.
func skipLines(text []byte, skip func(line []byte) bool) []byte {
	var blank []byte
	for line := range bytes.Lines(text) {
		if !skip(line) {
			break
		}
		blank, text = append(blank, '\n'), text[len(line):]
	}
	if blank == nil {
		return text
	}
	return append(blank, text...)
}

// isFiller reports whether a line is a comment, a row of empty cells, or the line sep=; that tells Excel the separator.
func isFiller(line []byte) bool {
	rest := bytes.Trim(line, ",;\t\" \r\n")
	return len(rest) == 0 || rest[0] == '#' || bytes.HasPrefix(rest, []byte("//")) || bytes.EqualFold(rest, []byte("sep="))
}

// findHeader empties the lines above the first complete header, and returns the numbers of those that had a title.
func findHeader(text []byte) (rest []byte, titles []int, found bool) {
	n := 0
	rest = skipLines(text, func(line []byte) bool {
		_, columns, _ := csvHeader(line)
		if n, found = n+1, namesCredentials(columns); !found && !isFiller(line) {
			titles = append(titles, n)
		}
		return !found && len(titles) <= maxTitleLines
	})
	return rest, titles, found
}

// csvHeader reads the first line, and returns a reader for the rest. The separator is the first one with which
// that line names the column user_id, so the passwords below it have no influence on the choice.
func csvHeader(text []byte) (*csv.Reader, []string, error) {
	for _, separator := range ",;\t" {
		r := csv.NewReader(bytes.NewReader(text))
		r.Comma = separator
		r.TrimLeadingSpace = separator != '\t' // it would also skip the tab that ends an empty cell

		titles, _ := r.Read() // after an error, user_id is missing or the rows have the wrong number of fields
		if columns, err := columnNames(titles); err != nil || slices.Contains(columns, "user_id") {
			return r, columns, err
		}
	}
	return nil, nil, errors.New("the first line must name the columns, separated by commas, semicolons or tabs: " +
		"user_id,password_hash,salt")
}
