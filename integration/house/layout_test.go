package house

import (
	"slices"
	"strings"
	"testing"
)

// importable lists the libraries that another module can import. docs/go.md promises names in four of them. The others
// are not internal only because several top-level folders need them.
func importable() []string {
	return []string{
		"api", "api/client", "api/view",
		"cluster", "cluster/clustertest", "cluster/offline",
		"raftfsm", "raftfsm/command", "raftfsm/raftfsmtest", "raftfsm/state", "raftfsm/state/roster", "raftfsm/state/statetest",
		"router",
		"session", "session/acl", "session/auth", "session/auth/external", "session/auth/guess", "session/sessiontest", "session/terms",
		"transport", "transport/mqtt", "transport/mqtt/mqtttest", "transport/transporttest",
	}
}

// nodeLayers lists the folders of cluster/internal, from the lowest layer to the highest.
func nodeLayers() []string { return []string{"local", "group", "gateway", "control", "admin"} }

func TestLayout(t *testing.T) {
	for _, v := range layoutViolations(goList(t), importable()) {
		t.Error(v)
	}
}

// nodeLayer returns the layer of a package in cluster/internal, which is -1 for an unknown folder.
func nodeLayer(name string) (layer int, inNode bool) {
	rest, inNode := strings.CutPrefix(name, "cluster/internal/")
	folder, _, _ := strings.Cut(rest, "/")
	return slices.Index(nodeLayers(), folder), inNode
}

func layoutViolations(pkgs map[string]goPackage, public []string) (bad []string) {
	for _, name := range public {
		if _, ok := pkgs[name]; !ok {
			bad = append(bad, name+" is listed as importable and does not exist")
		}
	}
	for name, p := range pkgs {
		folders := strings.Split(name, "/")
		if p.Name != "main" && folders[0] != "integration" && !slices.Contains(folders, "internal") && !slices.Contains(public, name) {
			bad = append(bad, name+" can be imported by other modules: move it into an internal folder")
		}
		own, inNode := nodeLayer(name)
		if inNode && own < 0 {
			bad = append(bad, name+" is in none of the layers of a node")
		}
		for _, imp := range p.Imports {
			imp, ours := strings.CutPrefix(imp, modulePath+"/")
			if theirs, ok := nodeLayer(imp); ours && inNode && ok && theirs > own {
				bad = append(bad, name+" imports "+imp+", which is in a higher layer")
			}
			if ours && strings.HasPrefix(name, "internal/lib/") && !strings.HasPrefix(imp, "internal/lib/") {
				bad = append(bad, name+" imports "+imp+", which is outside internal/lib")
			}
		}
	}
	slices.Sort(bad)
	return bad
}

func TestLayoutViolationsAreFound(t *testing.T) {
	imports := func(names ...string) (p goPackage) {
		for _, name := range names {
			p.Imports = append(p.Imports, modulePath+"/"+name)
		}
		return p
	}
	got := layoutViolations(map[string]goPackage{
		"router":                      {},
		"router/trie":                 {},
		"cmd/tool":                    {Name: "main"},
		"cluster/internal/misc":       {},
		"cluster/internal/group/lane": imports("cluster/internal/local/wire", "cluster/internal/group", "cluster/internal/admin/event"),
		"internal/lib/a":              imports("internal/lib/b", "router"),
	}, []string{"router", "gone"})
	want := []string{
		"cluster/internal/group/lane imports cluster/internal/admin/event, which is in a higher layer",
		"cluster/internal/misc is in none of the layers of a node",
		"gone is listed as importable and does not exist",
		"internal/lib/a imports router, which is outside internal/lib",
		"router/trie can be imported by other modules: move it into an internal folder",
	}
	if !slices.Equal(got, want) {
		t.Errorf("violations:\n got %q\nwant %q", got, want)
	}
}
