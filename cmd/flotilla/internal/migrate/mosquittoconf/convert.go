package mosquittoconf

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// The versions of Mosquitto that read a configuration differently.
const (
	v16 = "1.6"
	v20 = "2.0"
	v21 = "2.1"
)

// The names of the files in a Result.
const (
	ConfigFile = "flotilla.yaml"
	UsersFile  = "users"
	ACLFile    = "acl.yaml"
	// KeyFile is empty. It exists so that the API key which a later step prints gets a file that only its owner can read.
	KeyFile = "admin.key"
)

// Options supply what a configuration does not say.
type Options struct {
	// Version is that of Mosquitto. If it is empty, it is 2.0 unless a directive needs 2.1.
	Version string
	// Root is put before every path in the configuration.
	Root string
	// Ignore has the names of directives to treat as absent.
	Ignore []string
	// OmitPorts has the ports of listeners to leave out.
	OmitPorts []int
}

// Result is a converted configuration.
type Result struct {
	// Version is the version of Mosquitto whose rules applied.
	Version string
	// Directives has every directive in the order of reading, followed by the defaults that matter.
	Directives []*Directive
	// Users counts the users in UsersFile, and BadUsers its entries that cannot be imported.
	Users, BadUsers int
	// HasACL means that there is an ACLFile. With ACLOnNodes, it is too large for the cluster, and nodes load it.
	HasACL, ACLOnNodes bool
	// Database is the path of mosquitto.db, or empty without persistence.
	Database string
	// AdminAddr is the address of the admin API if a listener occupies the default one.
	AdminAddr string

	config section
	files  map[string][]byte
	dir    string // of the files, while Files encodes the configuration
}

// converter holds the state of one conversion.
type converter struct {
	*Result
	opt         Options
	definitions map[string]definition

	broker, defaultListener *block
	declared                []*block          // by listener lines
	loaded                  map[string]*block // by plugin_load lines
	sawSecurity, localOnly  bool

	listeners     []*listener // those that the result has
	nameWithSlash string      // of any one user
}

// Convert reads a mosquitto.conf and the files that it names. It returns an error only for wrong options and an
// unreadable main file. All other problems are outcomes, so that one run shows them all.
func Convert(file string, opt Options) (*Result, error) {
	c := &converter{
		Result: &Result{config: section{}, files: map[string][]byte{}}, opt: opt, definitions: definitions(),
		broker: newBlock(nil), defaultListener: newBlock(nil), loaded: map[string]*block{},
	}
	lines, err := c.readFile(file, true)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(c.chooseVersion(), c.checkIgnored()); err != nil {
		return nil, err
	}
	c.assign(lines)
	if err := c.convertListeners(); err != nil {
		return nil, err
	}
	c.convertAccess()
	c.convertLimits()
	for _, d := range c.Directives {
		def, _ := c.definition(canonical(d.Name))
		if def.syntax == asBool && !d.on() && (def.outcome == NoEquivalent || def.scope == ofListener) {
			d.otherwise(NoEffect, "Flotilla behaves this way")
		}
		d.otherwise(def.outcome, def.note)
	}
	return c.Result, nil
}

func (c *converter) chooseVersion() error {
	for _, v := range []string{v16, v20, v21} {
		if strings.HasPrefix(c.opt.Version+".", v+".") {
			c.Version = v
		}
	}
	if c.Version == "" && c.opt.Version != "" {
		return fmt.Errorf("--mosquitto-version %q is not supported: use 1.6, 2.0 or 2.1", c.opt.Version)
	}
	names := strings.Fields(newIn21)
	for _, d := range c.Directives {
		if !slices.Contains(names, d.Name) && (d.Name != "protocol" || !strings.HasPrefix(d.value, "http_api")) {
			continue
		}
		if c.Version = cmp.Or(c.Version, v21); c.Version != v21 {
			d.otherwise(Invalid, "it needs Mosquitto 2.1")
		}
	}
	c.Version = cmp.Or(c.Version, v20)
	return nil
}

func (c *converter) checkIgnored() error {
	for _, name := range c.opt.Ignore {
		if name == "listener" {
			return errors.New("--ignore listener would mix the options of all listeners: use --omit-listener PORT")
		}
		if name == "acl_file" || name == "password_file" {
			return fmt.Errorf("--ignore %s would remove all its restrictions from every listener: correct the file, or use --omit-listener PORT", name)
		}
		if !slices.ContainsFunc(c.Directives, func(d *Directive) bool { return d.Name == name }) {
			return fmt.Errorf("--ignore %q: the configuration has no such directive", name)
		}
	}
	return nil
}

// byDefault adds a default of Mosquitto to the report.
func (c *converter) byDefault(name, value string) *Directive {
	d := &Directive{Name: name, value: value, public: true}
	c.Directives = append(c.Directives, d)
	return d
}

// Count returns the number of directives and defaults with an outcome.
func (r *Result) Count(o Outcome) (n int) {
	for _, d := range r.Directives {
		if d.Outcome == o {
			n++
		}
	}
	return n
}

// Files returns, by name, the contents of the files that belong into the directory dir.
func (r *Result) Files(dir string) (map[string][]byte, error) {
	if r.Count(Wider)+r.Count(Invalid) > 0 {
		return nil, errors.New("the conversion has failed")
	}
	r.dir = dir
	text := bytes.NewBufferString("# Converted by flotilla migrate mosquitto. The settings apply when the cluster is bootstrapped.\nversion: 1\n")
	enc := yaml.NewEncoder(text)
	enc.SetIndent(2)
	if err := errors.Join(enc.Encode(r.config), enc.Close()); err != nil {
		return nil, err
	}
	files := maps.Clone(r.files)
	files[ConfigFile], files[KeyFile] = text.Bytes(), nil
	return files, nil
}

// section is a mapping of the configuration file.
type section map[string]any

// set stores the value of a dotted key.
func (s section) set(key string, value any) {
	first, rest, nested := strings.Cut(key, ".")
	if !nested {
		s[key] = value
		return
	}
	inner, ok := s[first].(section)
	if !ok {
		inner = section{}
		s[first] = inner
	}
	inner.set(rest, value)
}

// carry sets a key, and reports it as the equivalent of a directive.
func (s section) carry(d *Directive, key string, value any) {
	s.set(key, value)
	d.report(Carried, "%s: %v", key, value)
}

// generated is the path of a file of the Result, whose directory is not known yet.
type generated struct {
	result *Result
	name   string
}

func (r *Result) generate(name string, content []byte) generated {
	r.files[name] = content
	return generated{r, name}
}

// MarshalYAML implements yaml.Marshaler.
func (g generated) MarshalYAML() (any, error) { return filepath.Join(g.result.dir, g.name), nil }

func (g generated) String() string { return g.name }
