package pemfile

import (
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
)

var (
	// ErrNone means that a file has nothing of what is wanted.
	ErrNone = errors.New("no usable PEM data")
	// ErrDamaged means that a part of a file cannot be read. The text names its line.
	ErrDamaged = errors.New("cannot parse the file")
)

var (
	// marker is the line before or behind a part. Five hyphens belong to each end of it, also where two of
	// them touch.
	marker = regexp.MustCompile(`-----(BEGIN|END) ([A-Z0-9 ]+)-----`)
	// almost is what a word processor, or a lost character, makes of it.
	almost = regexp.MustCompile(`^[\p{Pd}_]+ *(BEGIN|END) +[A-Z0-9 ]*(CERTIFICATE|KEY|PKCS7)`)
	// off is a marker, or nothing, in a line that somebody has switched off.
	off = regexp.MustCompile(`^#[# ]*(-----|[A-Za-z0-9+/=]*$)`)
)

// Block is one part of a file.
type Block struct {
	pem.Block
	Line int // where it begins
}

// Blocks returns all parts of a file in PEM form. What stands between them is a comment.
func Blocks(saved []byte) ([]Block, error) {
	text, err := textfile.Decode(saved)
	if err != nil {
		return nil, err
	}
	var all []Block
	p := part{}
	for n, line := range textfile.Lines(text) {
		if p.line == 0 && off.MatchString(line) {
			continue
		}
		for line != "" {
			at := marker.FindStringSubmatchIndex(line)
			if at == nil {
				if almost.MatchString(line) {
					return nil, fmt.Errorf("line %d: %w: a BEGIN or END line needs exactly five ASCII hyphens at each end", n, ErrDamaged)
				}
				p.add(line)
				break
			}
			p.add(line[:at[0]])
			which, kind := line[at[2]:at[3]], line[at[4]:at[5]]
			line = line[at[1]:]
			switch {
			case which == "BEGIN" && p.line == 0:
				p = part{line: n, kind: kind}
			case which == "BEGIN":
				return nil, fmt.Errorf("line %d: %w: the %s that begins on line %d has no END line", n, ErrDamaged, p.kind, p.line)
			case p.kind != kind:
				return nil, fmt.Errorf("line %d: %w: the END line of a %s has no matching BEGIN line", n, ErrDamaged, kind)
			default:
				b, err := p.block()
				if err != nil {
					return nil, err
				}
				all, p = append(all, b), part{}
			}
		}
	}
	if p.line != 0 {
		return nil, fmt.Errorf("line %d: %w: the %s that begins on this line has no END line", p.line, ErrDamaged, p.kind)
	}
	return all, nil
}

// part is what is being read.
type part struct {
	line int // 0 between two parts
	kind string
	body strings.Builder
}

func (p *part) add(text string) {
	if p.line == 0 {
		return
	}
	if !strings.Contains(text, ":") { // else a header
		text = strings.ReplaceAll(text, `\n`, "") // a variable or JSON that holds a file has them
		text = strings.Join(strings.Fields(text), "")
	}
	p.body.WriteString(text + "\n")
}

func (p *part) block() (Block, error) {
	body := p.body.String()
	if i := strings.LastIndexByte(body, ':'); i >= 0 { // an empty line ends the headers, and those are gone
		end := i + strings.IndexByte(body[i:], '\n') + 1
		body = body[:end] + "\n" + body[end:]
	}
	b, _ := pem.Decode([]byte("-----BEGIN " + p.kind + "-----\n" + body + "-----END " + p.kind + "-----\n"))
	if b == nil || len(b.Bytes) == 0 {
		return Block{}, fmt.Errorf("line %d: %w: the %s that begins on this line is corrupt", p.line, ErrDamaged, p.kind)
	}
	return Block{Block: *b, Line: p.line}, nil
}
