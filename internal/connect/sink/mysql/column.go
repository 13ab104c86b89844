package mysql

import (
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
)

// class is a group of column types whose values are converted alike.
type class int

const (
	classOther class = iota // the server converts a text
	classInteger
	classDecimal
	classFloat
	classDateTime
	classDate
	classTime
	classText
	classEnum
	classBinary
	classJSON
)

var classes = map[string]class{
	"tinyint": classInteger, "smallint": classInteger, "mediumint": classInteger, "int": classInteger,
	"bigint": classInteger, "bit": classInteger, "year": classInteger,
	"decimal": classDecimal, "float": classFloat, "double": classFloat,
	"datetime": classDateTime, "timestamp": classDateTime, "date": classDate, "time": classTime,
	"char": classText, "varchar": classText, "tinytext": classText, "text": classText, "mediumtext": classText,
	"longtext": classText, "enum": classEnum, "set": classEnum, "json": classJSON,
	"binary": classBinary, "varbinary": classBinary, "tinyblob": classBinary, "blob": classBinary,
	"mediumblob": classBinary, "longblob": classBinary,
}

// column is a column of the row, with its type in the table.
type column struct {
	index int // in the row
	name  string
	kind  string // as the server writes it, such as decimal(10,2)
	base  string // such as decimal
	class class
	// size and scale are the numbers of the type. The scale is -1 if there is none.
	size, scale int
	notNull     bool
	serial      bool // AUTO_INCREMENT replaces NULL
	value       *rule.Value
}

var kindPattern = regexp.MustCompile(`^(\w*)(?:\((\d+)(?:,(\d+))?\))?`)

func newColumn(index int, name, kind string, value *rule.Value) *column {
	parts := kindPattern.FindStringSubmatch(kind)
	c := &column{index: index, name: name, kind: kind, base: parts[1], scale: -1, value: value}
	c.class = classes[c.base]
	c.size, _ = strconv.Atoi(parts[2]) // 0 if the type has none
	if parts[3] != "" {
		c.scale, _ = strconv.Atoi(parts[3]) // the pattern has checked it
	}
	return c
}

// operand is the placeholder for a comparison. MySQL would compare a decimal with a text as floats, and a
// float with the double that it was rounded from.
func (c *column) operand() string {
	switch {
	case c.class == classDecimal:
		return fmt.Sprintf("cast(? as decimal(%d,%d))", c.size, c.scale)
	case c.base == "float" && c.scale < 0:
		return "cast(? as float)"
	default:
		return "?"
	}
}

// equals returns the condition that the column has what an INSERT makes of a parameter.
func (c *column) equals(arg any) (test string, args []any) {
	name := quote(c.name)
	if f, ok := arg.(float64); ok && c.base == "float" && c.scale < 0 { // MySQL before 8.0.17 cannot cast to FLOAT
		return name + " = ?", []any{float64(float32(f))}
	}
	switch text, _ := arg.(string); {
	case c.serial && arg == nil:
		return "true", nil
	case arg == nil:
		return name + " is null", nil
	case c.base == "set": // the server sorts the members
		test = "bit_count(" + name + " + 0) = ?"
		members := slices.Compact(slices.Sorted(strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' })))
		args = []any{len(members)}
		for _, member := range members {
			test, args = test+" and find_in_set(?, "+name+")", append(args, member)
		}
		return test, args
	case c.class == classJSON:
		return name + " = cast(? as json)", []any{arg}
	case c.class == classText:
		if c.base == "char" {
			text = strings.TrimRight(text, " ")
		}
		return "cast(convert(" + name + " using utf8mb4) as binary) = cast(? as binary)", []any{text}
	default:
		return name + " = " + c.operand(), []any{arg}
	}
}

// convert returns the parameter for a value, or an error if the column would hold another value.
func (c *column) convert(v any) (any, error) {
	if v == nil {
		if c.base == "timestamp" && c.notNull { // MariaDB would store the current time
			return nil, errors.New("the value is nil, and the column is NOT NULL")
		}
		return nil, nil
	}
	if text, constant := c.value.Constant(); constant && (c.class == classText || c.class == classEnum) {
		v = text
	}
	encode := rule.Text
	if c.class == classJSON {
		if raw, ok := v.(rule.Raw); ok {
			v = raw.Repaired()
		}
		encode = rule.JSON
	}
	encoded, err := encode(v)
	if err != nil {
		return nil, err
	}
	text := string(encoded)
	switch c.class {
	case classBinary:
		if c.base == "binary" && len(text) != c.size { // the server would pad it
			return nil, fmt.Errorf("the value has %d bytes", len(text))
		}
		return []byte(text), nil
	case classInteger, classDecimal, classFloat:
		if f, ok := v.(float64); ok && c.class == classFloat {
			text = strconv.FormatFloat(f, 'e', -1, 64) // 3e10 must not pass for an integer
		}
		return c.number(strings.TrimSpace(text))
	case classDateTime, classDate:
		return c.instant(text)
	case classTime:
		return text, c.checkClock(text)
	case classEnum:
		return text, c.checkMembers(text)
	default:
		if !utf8.ValidString(text) {
			return nil, errors.New("the value is not UTF-8: use a BLOB column")
		}
		if c.class == classJSON {
			return text, checkIntegers(text)
		}
		return text, nil
	}
}

// jsonToken matches a string or a number.
var jsonToken = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|-?\d[-+.\deE]*`)

// checkIntegers rejects an integer of more than 64 bits, which MySQL's JSON type would round to a double.
func checkIntegers(document string) error {
	for {
		at := jsonToken.FindStringIndex(document)
		if at == nil {
			return nil
		}
		token := document[at[0]:at[1]]
		if document = document[at[1]:]; strings.ContainsAny(token, `".eE`) {
			continue
		}
		_, signed := strconv.ParseInt(token, 10, 64)
		if _, unsigned := strconv.ParseUint(token, 10, 64); signed != nil && unsigned != nil {
			return fmt.Errorf("%.40s would be rounded: use a LONGTEXT column", token)
		}
	}
}

// numberPattern bounds the digits and the exponent, and so the work of big.Rat.
var numberPattern = regexp.MustCompile(`^[-+]?(\d{1,400}(\.\d{0,400})?|\.\d{1,400})([eE][-+]?\d{1,3})?$`)

func (c *column) number(text string) (any, error) {
	switch text {
	case "true":
		text = "1"
	case "false":
		text = "0"
	}
	if !numberPattern.MatchString(text) {
		return nil, fmt.Errorf("%.40q is not a number", text)
	}
	n, _ := new(big.Rat).SetString(text) // the pattern has checked it
	scale := c.scale
	if c.class == classInteger {
		scale = 0
	}
	if digits, _ := n.FloatPrec(); scale >= 0 && digits > scale {
		return nil, fmt.Errorf("%.40s would be rounded", text)
	}
	switch {
	case c.class == classDecimal:
		return n.FloatString(scale), nil
	case c.class == classFloat:
		return c.float(n, text)
	case c.base == "year" && n.Cmp(big.NewRat(1901, 1)) < 0: // the server would add a century
	case n.Num().IsInt64() && (c.base != "bit" || n.Sign() >= 0):
		return n.Num().Int64(), nil
	case n.Num().IsUint64():
		return n.Num().Uint64(), nil
	}
	return nil, fmt.Errorf("%.40s is out of range", text)
}

// float accepts the rounding of a fraction, which is what the type is for, but not that of an integer.
func (c *column) float(n *big.Rat, text string) (any, error) {
	f, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return nil, fmt.Errorf("%.40s is out of range", text)
	}
	_, exact := n.Float64()
	if c.base == "float" {
		_, exact = n.Float32()
	}
	if !exact && !strings.ContainsAny(text, ".eE") {
		return nil, fmt.Errorf("%.40s would be rounded", text)
	}
	return f, nil
}

// timeLayouts have the year first. The server would guess at any other form. A time without a zone is UTC.
var timeLayouts = []string{time.RFC3339, "2006-01-02T15:04:05Z0700", "2006-01-02T15:04:05", time.DateOnly}

func (c *column) instant(text string) (any, error) {
	for _, layout := range timeLayouts {
		at, err := time.Parse(layout, strings.Replace(text, " ", "T", 1))
		if err != nil {
			continue
		}
		if c.class == classDate {
			if !strings.HasSuffix(at.Format("2006-01-02 15:04:05.999999999"), " 00:00:00") {
				return nil, fmt.Errorf("%.40s would lose its time of day", text)
			}
			return at.Format(time.DateOnly), nil
		}
		// No type has more than microseconds.
		exact := at.UTC().Format("2006-01-02 15:04:05.999999")
		return exact, c.checkFraction(exact)
	}
	return nil, fmt.Errorf("%.40q is not a time: see date and fromUnix", text)
}

var clockPattern = regexp.MustCompile(`^-?\d{1,3}:\d\d(:\d\d(\.\d+)?)?$`)

func (c *column) checkClock(text string) error {
	if !clockPattern.MatchString(text) {
		return fmt.Errorf("%.40q is not HH:MM:SS", text)
	}
	return c.checkFraction(text)
}

func (c *column) checkFraction(text string) error {
	if _, fraction, _ := strings.Cut(text, "."); len(strings.TrimRight(fraction, "0")) > c.size {
		return fmt.Errorf("%.40s would lose its fraction of a second: use %s(6), or truncate it in the rule",
			text, c.base)
	}
	return nil
}

var memberPattern = regexp.MustCompile(`'((?:[^']|'')*)'`)

// checkMembers refuses what the server would take for the position of a member, or for another spelling.
func (c *column) checkMembers(text string) error {
	given := []string{text}
	if c.base == "set" {
		given = strings.FieldsFunc(text, func(r rune) bool { return r == ',' })
	}
	members := memberPattern.FindAllStringSubmatch(c.kind, -1)
	for _, name := range given {
		written := strings.NewReplacer(`'`, `''`, `\`, `\\`).Replace(name)
		if !slices.ContainsFunc(members, func(m []string) bool { return m[1] == written }) {
			return fmt.Errorf("%.40q is not a member", name)
		}
	}
	return nil
}
