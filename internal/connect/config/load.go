package config

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
)

const maxFileBytes = 1 << 20

// Loader reads a configuration, and remembers the files that it has looked at.
type Loader struct {
	// Path is connect.yaml. If it is empty, DefaultPath is read where that exists.
	Path string
	// Files are read in place of the folder connect.d beside connect.yaml.
	Files []string
	// Instance and AdminAddr win over the file, if they are set.
	Instance, AdminAddr string
	// SkipSecrets is for a dry run.
	SkipSecrets bool

	stamps map[string]string // by path, taken before the file was read
}

// Load reads and checks everything.
func (l *Loader) Load() (*Main, error) {
	m, digest, err := l.loadMain()
	if err != nil {
		return nil, err
	}
	files, err := l.connectorFiles()
	for _, file := range files {
		err = errors.Join(err, l.loadConnectors(m, file, digest))
	}
	if err != nil {
		return nil, err
	}
	first := map[string]string{}
	for _, c := range m.Connectors {
		if other, taken := first[c.Name]; taken {
			return nil, fmt.Errorf("%s: name: a connector in %s is already named %s", c.File, other, c.Name)
		}
		first[c.Name] = c.File
	}
	nameBrokers(m.Connectors)
	return m, errors.Join(checkLoops(m.Connectors), checkDistinctClientIDs(m.Connectors))
}

// LoadMain reads connect.yaml alone.
func (l *Loader) LoadMain() (*Main, error) {
	m, _, err := l.loadMain()
	return m, err
}

func (l *Loader) loadMain() (m *Main, digest string, err error) {
	l.stamps = map[string]string{}
	host, _ := os.Hostname() // without one, the check asks for the key instance
	m = &Main{
		Cluster: Broker{URL: "mqtt://127.0.0.1:1883"}, Instance: host, AdminAddr: DefaultAdminAddr,
		SessionExpiry: Duration(30 * time.Second),
	}
	k := &checker{loader: l, file: cmp.Or(l.Path, DefaultPath)}
	text, err := l.read(k.file)
	optional := errors.Is(err, fs.ErrNotExist) || l.SkipSecrets && errors.Is(err, fs.ErrPermission)
	if err != nil && (l.Path != "" || !optional) {
		return nil, "", err
	}
	dec := strict(text)
	if err := dec.Decode(m); err != nil && !errors.Is(err, io.EOF) {
		return nil, "", yamlError(k.file, text, err)
	}
	var more any
	err = dec.Decode(&more)
	k.need(more == nil && (err == nil || errors.Is(err, io.EOF)),
		"unexpected second YAML document: connectors belong in connect.d")
	m.Instance, m.AdminAddr = cmp.Or(l.Instance, m.Instance), cmp.Or(l.AdminAddr, m.AdminAddr)
	k.note(text)
	m.check(k)
	return m, k.digest, errors.Join(k.problems...)
}

func (l *Loader) connectorFiles() (files []string, err error) {
	if len(l.Files) > 0 {
		return l.Files, nil
	}
	dir := filepath.Join(filepath.Dir(cmp.Or(l.Path, DefaultPath)), "connect.d")
	entries, err := os.ReadDir(l.watch(dir))
	if err != nil {
		return nil, fmt.Errorf("%w: put the files of connectors there, or name them on the command line", err)
	}
	for _, e := range entries {
		if ext := filepath.Ext(e.Name()); e.Name()[0] != '.' && (ext == ".yaml" || ext == ".yml") {
			files = append(files, filepath.Join(dir, e.Name()))
		}
	}
	return files, nil
}

// document stays empty for a part of a file that has only comments.
type document struct{ connector *Connector }

func (d *document) UnmarshalYAML(decode func(any) error) error {
	d.connector = defaultConnector()
	return decode(d.connector)
}

// lostNegation finds "where: ! x", of which YAML drops the ! without a trace.
var lostNegation = regexp.MustCompile(`(?m)^where:\s+!\s`)

func (l *Loader) loadConnectors(m *Main, file, digest string) (problems error) {
	text, err := l.read(file)
	if err != nil {
		return err
	}
	if lostNegation.Match(text) {
		return fmt.Errorf("%s: where begins with !: put it in quotes", file)
	}
	for dec := strict(text); ; {
		var doc document
		if err := dec.Decode(&doc); errors.Is(err, io.EOF) {
			return problems
		} else if err != nil {
			return errors.Join(problems, yamlError(file, text, err))
		}
		c := doc.connector
		if c == nil {
			continue
		}
		c.Name = cmp.Or(c.Name, strings.TrimSuffix(filepath.Base(file), filepath.Ext(file)))
		k := &checker{loader: l, file: file, instance: m.Instance, digest: digest}
		k.note(text)
		c.check(k)
		c.Main, c.File, c.Digest = m, file, k.digest
		m.Connectors, problems = append(m.Connectors, c), errors.Join(problems, errors.Join(k.problems...))
	}
}

func (l *Loader) read(file string) ([]byte, error) {
	text, err := textfile.Read(l.watch(file), maxFileBytes)
	if err != nil {
		return nil, err
	}
	if text, err = textfile.YAML(text); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return text, nil
}

func strict(text []byte) *yaml.Decoder {
	dec := yaml.NewDecoder(bytes.NewReader(text))
	dec.KnownFields(true)
	return dec
}

var (
	unknownKey = regexp.MustCompile(`field (\S+) not found in type \S+`)
	wrongType  = regexp.MustCompile(`(?s)^line (\d+): cannot unmarshal (!!\w+)(?: \x60(.*?)(?:\.{3})?\x60)? into`)
)

// withKey replaces the decoder's complaint about a type by one that names the key.
func withKey(text []byte, complaint string) string {
	found := wrongType.FindStringSubmatch(complaint)
	if found == nil {
		return complaint
	}
	var keys []string
	var search func(n *yaml.Node, key string)
	search = func(n *yaml.Node, key string) {
		if key != "" && strconv.Itoa(n.Line) == found[1] && n.Tag == found[2] &&
			strings.HasPrefix(n.Value, found[3]) {
			keys = append(keys, key)
		}
		for i, inner := range n.Content {
			if n.Kind != yaml.MappingNode {
				search(inner, key)
			} else if i%2 == 1 {
				search(inner, n.Content[i-1].Value)
			}
		}
	}
	for dec := strict(text); ; {
		var doc yaml.Node
		if dec.Decode(&doc) != nil {
			break
		}
		search(&doc, "")
	}
	complaint = "line " + found[1] + ": the key takes another kind of value"
	if len(keys) > 0 {
		complaint += ": " + strings.Join(slices.Compact(keys), " or ")
	}
	return complaint
}

// yamlError says what the decoder found without the names of Go's types.
func yamlError(file string, text []byte, err error) error {
	var list *yaml.TypeError
	if errors.As(err, &list) {
		all := make([]string, len(list.Errors))
		for i, complaint := range list.Errors {
			all[i] = file + ": " + unknownKey.ReplaceAllString(withKey(text, complaint), "unknown key $1")
		}
		return errors.New(strings.Join(all, "\n"))
	}
	if tab := textfile.TabIndent(text); tab != nil {
		return fmt.Errorf("%s: %w", file, tab)
	}
	if syntax, ok := strings.CutPrefix(err.Error(), "yaml: "); ok {
		return fmt.Errorf("%s: %s (an expression with [ ] { } , : ? or # may need quotes)", file, syntax)
	}
	return fmt.Errorf("%s: %w", file, err)
}

func (l *Loader) watch(path string) string {
	l.stamps[path] = stamp(path)
	return path
}

// Changes describes the files that differ from what Load saw. It is empty if none does, and it stays the
// same while nobody writes.
func (l *Loader) Changes() (changes string) {
	for _, path := range slices.Sorted(maps.Keys(l.stamps)) {
		if now := stamp(path); now != l.stamps[path] {
			changes += path + " " + now + "\n"
		}
	}
	return changes
}

func stamp(path string) string {
	info, err := os.Stat(path)
	if err != nil {
		return err.Error()
	}
	if info.Mode()&fs.ModeNamedPipe != 0 {
		return "pipe" // it cannot be read again
	}
	return fmt.Sprint(info.Size(), info.Mode(), info.ModTime().UnixNano())
}
