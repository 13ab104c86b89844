package rule

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
)

func input(payload string) *Input {
	m := &message.Message{Topic: "plant/7", Payload: []byte(payload), Time: time.Unix(90, 0).UTC()}
	m.Add("unit", "C")
	return NewInput(m, FormatJSON)
}

// outcome is the result as text, or the error.
func outcome(source, payload string) string {
	var v Value
	if err := yaml.Unmarshal([]byte(strconv.Quote(source)), &v); err != nil {
		return "refused: " + err.Error()
	}
	text, err := v.Bytes(input(payload))
	if err != nil {
		return "failed: " + err.Error()
	}
	return string(text)
}

func TestValues(t *testing.T) {
	const object = `{"t":20,"l":[3,1,2],"big":9007199254740993,"a":null}`
	for _, c := range [][3]string{
		{`plain`, ``, `plain`},
		{`==x`, ``, `=x`},
		{`=payload`, "\xff{", "\xff{"},
		{`=levels[1] + user.unit`, "\xff", `7C`},
		{`=payload.big`, object, `9007199254740993`},
		{`=payload.t / 8`, "\ufeff" + object, `2.5`},
		{`=payload.a?.b ?? "none"`, object, `none`},
		{`=payload.a?.b == nil`, object, `true`},
		{`=payload.t in 1..30 && topic matches "^pl" && "t" in payload`, object, `true`},
		{`=payload.l | filter(# > 1) | map(# * #index) | sum()`, object, `2`},
		{`=[sortBy(payload.l, -#), count(payload.l, # > 1), uniq([1, 1])]`, object, `[[3,2,1],2,[1]]`},
		{`=groupBy(payload.l, # % 2)`, object, `{"0":[2],"1":[3,1]}`},
		{`=join(keys(payload), "")`, object, `abiglt`},
		{`=join(levels[1:], "") + levels[len(levels) - 2] + levels[-1]`, ``, `7plant7`},
		{`=time.Truncate(duration("1m"))`, ``, `1970-01-01T00:01:00Z`},
		{`=(time + duration("1h")).AddDate(0, 0, -1).Format("2006-01-02 15")`, ``, `1969-12-31 01`},
		{`=fromUnix(payload / 1000)`, `1767323045006`, `2026-01-02T03:04:05.006Z`},
	} {
		if got := outcome(c[0], c[1]); got != c[2] {
			t.Errorf("%s gives %s, want %s", c[0], got, c[2])
		}
	}
}

func TestErrors(t *testing.T) {
	const bomb = `reduce(1..60, [#acc, #acc], 0)`
	var doubled string
	for i := range 60 {
		doubled += fmt.Sprintf("let a%d = [a%d, a%[2]d]; ", i+1, i)
	}
	for _, c := range [][3]string{
		{`=now()`, ``, `refused.*no clock`},
		{`=::now()`, ``, `refused`},
		{`=$env`, ``, `refused`},
		{`=topic + 1`, ``, `refused.*\(1:7\)`},
		{`=1` + strings.Repeat("+1", 1000), ``, `refused.*nodes`},
		{`=payload.tmep > 20`, `{}`, `failed: line 1: .*\(1:14\)`},
		{`=payload.tmep`, `{}`, `failed.*is nil`},
		{`=payload.t`, `{"t":1} x`, `failed.*not JSON`},
		{`=payload.t`, ``, `failed.*not JSON`},
		{`=payload.t`, strings.Repeat("[", 1e6), `failed.*not JSON`},
		{`=payload / 0`, `1`, `failed.*Inf`},
		{`=fromUnix(payload)`, `1767323045006`, `failed.*seconds`},
		{`=len(1..payload)`, `9999999999`, `failed.*budget`},
		{`=repeat(repeat(topic, 99999), 99999)`, ``, `failed.*budget`},
		{`=reduce(1..99, #acc + #acc, "x")`, ``, `failed.*budget`},
		{`=let l = 1..9999; all(l, all(l, all(l, true)))`, ``, `failed.*budget`},
		{`=uniq(1..900000)`, ``, `failed.*budget`},
		{`=` + bomb, ``, `failed.*budget`},
		{`=let a0 = 1; ` + doubled + `a60`, ``, `failed.*budget`},
		{`=let a0 = 1; ` + doubled + `a60 == a60`, ``, `failed.*budget`},
	} {
		if got := outcome(c[0], c[1]); !regexp.MustCompile("^" + c[2]).MatchString(got) {
			t.Errorf("%.80s gives %.200s, want %s", c[0], got, c[2])
		}
	}
}

func TestLargePayloadIsWithinTheBudget(t *testing.T) {
	payload := "[" + strings.Repeat("21.5,", 400_000) + "0]"
	if got := outcome("=count(payload, # > 1)", payload); got != "400000" {
		t.Error(got)
	}
}

func TestAnErrorIsNeverFalse(t *testing.T) {
	for _, source := range []string{"payload.missing", "payload.t", "payload.missing > 1",
		"not payload.missing"} {
		var c Condition
		if err := yaml.Unmarshal([]byte(source), &c); err != nil {
			t.Fatal(err)
		}
		if holds, err := c.Holds(input(`{"t":1}`)); err == nil {
			t.Errorf("%s is %v", source, holds)
		}
	}
}
