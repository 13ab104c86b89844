package form

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
)

// formingNodes are nodes that reach each other through pipes.
type formingNodes struct {
	mu      sync.Mutex
	servers map[string]*HelloServer // by address; nil = unreachable
	dns     func(name string) ([]string, error)
}

// lookup finds an address itself, where there are no names.
func (f *formingNodes) lookup(_ context.Context, addr string) ([]string, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.dns == nil {
		return []string{addr}, nil
	}
	return f.dns(addr)
}

// from dials as a node.
func (f *formingNodes) from(id string) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		f.mu.Lock()
		h := f.servers[addr]
		f.mu.Unlock()
		if h == nil || ctx.Err() != nil {
			return nil, errors.New("connection refused")
		}
		near, far := net.Pipe()
		go h.Serve(far, id)
		return near, nil
	}
}

func (f *formingNodes) node(t *testing.T, dir, id string, expect int, join []string) (*Formation, *HelloServer) {
	t.Helper()
	ident, err := Load(dir, id)
	if err != nil {
		t.Fatal(err)
	}
	self := Member{ID: id, Addr: id + ":7400", Roles: []string{local.RoleStore}}
	fm := &Formation{Cfg: &local.Config{DataDir: dir, BootstrapExpect: expect, Join: join}, Identity: ident, Self: self, Log: zap.NewNop(), Dial: f.from(ident.NodeID)}
	fm.Seeds = &Seeds{join: join, lookup: f.lookup, lg: fm.Log}
	h := new(HelloServer)
	h.Set(fm.Hello())
	f.mu.Lock()
	f.servers[self.Addr] = h
	f.mu.Unlock()
	return fm, h
}

func TestFormationAgreesOnOneList(t *testing.T) {
	f := &formingNodes{servers: map[string]*HelloServer{}}
	addrs := []string{"n1:7400", "n2:7400", "n3:7400"}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	var wg sync.WaitGroup
	forms := make([]*Formation, 3)
	for i := range forms {
		fm, h := f.node(t, t.TempDir(), fmt.Sprintf("n%d", i+1), 3, addrs)
		forms[i] = fm
		wg.Add(1)
		go func() {
			defer wg.Done()
			if err := fm.Run(ctx, h); err != nil {
				t.Error(err)
			}
		}()
	}
	wg.Wait()
	for i, fm := range forms {
		id, err := Load(fm.Cfg.DataDir, "")
		if err != nil || !id.Formed || len(id.Agreed.Members) != 3 {
			t.Fatalf("node %d wrote down %+v, %v", i+1, id, err)
		}
		if id.ClusterID() != forms[0].Identity.ClusterID() {
			t.Fatalf("two clusters: %s and %s", id.ClusterID(), forms[0].Identity.ClusterID())
		}
	}
}

// TestFormationOfNamesakes: of two nodes that were given one id, one takes part
// and the other is refused. Both would vote as one member.
func TestFormationOfNamesakes(t *testing.T) {
	f := &formingNodes{servers: map[string]*HelloServer{}}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	first, h := f.node(t, t.TempDir(), "n1", 2, []string{"n2:7400", "b2:7400"})
	ended := make(chan error, 2)
	for _, at := range []string{"n2:7400", "b2:7400"} {
		fm, h := f.node(t, t.TempDir(), "n2", 2, []string{"n1:7400"})
		fm.Self.Addr = at
		h.Set(fm.Hello())
		f.mu.Lock()
		f.servers[at] = h
		f.mu.Unlock()
		go func() { ended <- fm.Run(ctx, h) }()
	}
	if err := first.Run(ctx, h); err != nil {
		t.Fatal(err)
	}
	if a, b := <-ended, <-ended; (a == nil) == (b == nil) || !errors.Is(errors.Join(a, b), local.ErrIdentity) {
		t.Errorf("the namesakes ended with %v and %v, want one in the cluster and one refused", a, b)
	}
}

// TestFormationOutOfMoreNodes: of five nodes that expect three, three form the
// cluster. The others find it, and join.
func TestFormationOutOfMoreNodes(t *testing.T) {
	f := &formingNodes{servers: map[string]*HelloServer{}}
	addrs := []string{"n1:7400", "n2:7400", "n3:7400", "n4:7400", "n5:7400"}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	formed, joins := make(chan string, len(addrs)), make(chan string, 1000)
	var wg sync.WaitGroup
	for i := range addrs {
		fm, h := f.node(t, t.TempDir(), fmt.Sprintf("n%d", i+1), 3, addrs)
		h.Admit = func(say *Hello) Hello { joins <- say.Self.ID; return Hello{Self: fm.Self} }
		wg.Go(func() {
			time.Sleep(time.Duration(i*37%100) * time.Millisecond)
			if fm.Run(ctx, h) == nil {
				formed <- fm.Identity.ClusterID()
			}
		})
	}
	for id, n := "", 0; n < 3; n++ {
		select {
		case other := <-formed:
			if id != "" && other != id {
				t.Errorf("two clusters: %s and %s", id, other)
			}
			id = other
		case <-ctx.Done():
			t.Fatalf("%d of 3 nodes have formed a cluster", n)
		}
	}
	for late := map[string]bool{}; len(late) < 2; {
		select {
		case who := <-joins:
			late[who] = true
		case <-ctx.Done():
			t.Fatalf("only %v want to join", late)
		}
	}
	cancel()
	wg.Wait()
}

// TestFormationNeedsEveryMember: a list is not complete while one of its
// members has not agreed, also when a majority has.
func TestFormationNeedsEveryMember(t *testing.T) {
	f := &formingNodes{servers: map[string]*HelloServer{}}
	a, _ := f.node(t, t.TempDir(), "n1", 3, nil)
	b, _ := f.node(t, t.TempDir(), "n2", 3, nil)
	c, _ := f.node(t, t.TempDir(), "n3", 3, nil)
	see := func(fs ...*Formation) map[string]Hello {
		m := map[string]Hello{}
		for _, x := range fs {
			m[x.Identity.NodeID] = x.Hello()
		}
		return m
	}
	if done, err := a.step(see(b, c)); done || err != nil || a.Identity.Agreed == nil {
		t.Fatalf("the smallest id did not propose: %v %v", done, err)
	}
	if done, _ := b.step(see(a, c)); done || b.Identity.Agreed == nil {
		t.Fatal("the second node did not agree, or formed too early")
	}
	if done, _ := a.step(see(b, c)); done {
		t.Fatal("formed although n3 has not agreed")
	}
	if done, _ := c.step(see(a, b)); !done {
		t.Fatal("the last node to agree saw everybody agree and did not form")
	}
	if done, _ := a.step(see(b, c)); !done {
		t.Fatal("not formed although everybody agreed")
	}
}

// TestFormationKeepsItsWord: a node that agreed to one list does not agree to
// another, not even after a restart.
func TestFormationKeepsItsWord(t *testing.T) {
	f := &formingNodes{servers: map[string]*HelloServer{}}
	dir := t.TempDir()
	b, _ := f.node(t, dir, "n2", 2, nil)
	a, _ := f.node(t, t.TempDir(), "n1", 2, nil)
	if _, err := a.step(map[string]Hello{"n2": b.Hello()}); err != nil {
		t.Fatal(err)
	}
	if _, err := b.step(map[string]Hello{"n1": a.Hello()}); err != nil {
		t.Fatal(err)
	}
	first := b.Identity.ClusterID()
	b, _ = f.node(t, dir, "n2", 2, nil) // restart
	other := Hello{Self: Member{ID: "n0"}, Expect: 2, Agreed: &Agreement{ClusterID: "other", Members: []Member{{ID: "n0"}, {ID: "n2"}}}}
	if done, err := b.step(map[string]Hello{"n0": other}); done || err != nil || b.Identity.ClusterID() != first {
		t.Fatalf("agreed to %q after %q (formed %v, %v)", b.Identity.ClusterID(), first, done, err)
	}
}

// TestFormationRefusesALostDisk_I25: an empty directory under the id of a
// founder of a formed cluster does not become that founder again.
func TestFormationRefusesALostDisk_I25(t *testing.T) {
	f := &formingNodes{servers: map[string]*HelloServer{}}
	a, _ := f.node(t, t.TempDir(), "n1", 2, nil)
	formed := Hello{Self: Member{ID: "n2"}, Formed: true, Agreed: &Agreement{ClusterID: "c", Members: []Member{{ID: "n1"}, {ID: "n2"}}}}
	if _, err := a.step(map[string]Hello{"n2": formed}); !errors.Is(err, local.ErrIdentity) || a.Identity.Agreed != nil {
		t.Fatalf("got %v, want ErrIdentity and no agreement", err)
	}
	formed.Formed = false // still forming: this is an ordinary late member
	if _, err := a.step(map[string]Hello{"n2": formed}); err != nil || a.Identity.Agreed == nil {
		t.Fatalf("a late member was refused: %v", err)
	}
}

func TestIdentityRefusals_I25(t *testing.T) {
	write := func(t *testing.T, name, text string) string {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return dir
	}
	for _, c := range []struct {
		name, file, text, want string
	}{
		{"data without identity", "log", "x", ""},
		{"damaged", "node.json", "{", ""},
		{"newer format", "node.json", `{"format":99,"node_id":"a","slots":4096}`, ""},
		{"newer feature level", "node.json", `{"format":1,"node_id":"a","slots":4096,"feature_level":999}`, ""},
		{"other slot count", "node.json", `{"format":1,"node_id":"a","slots":1024}`, ""},
		{"other node", "node.json", `{"format":1,"node_id":"a","slots":4096}`, "b"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if _, err := Load(write(t, c.file, c.text), c.want); !errors.Is(err, local.ErrIdentity) {
				t.Fatalf("got %v, want ErrIdentity", err)
			}
		})
	}
	if id, err := Load(t.TempDir(), ""); err != nil || id.NodeID == "" {
		t.Fatalf("an empty directory gave %v, %v", id, err)
	}
}

// Whoever the port let in joins as that node and no other: a certificate for one says nothing for the next.
func TestHelloOfAnotherNodeIsNotAnswered(t *testing.T) {
	f := &formingNodes{servers: map[string]*HelloServer{}}
	_, h := f.node(t, t.TempDir(), "n1", 1, nil)
	asked := 0
	h.Admit = func(*Hello) Hello { asked++; return Hello{Self: Member{ID: "n1"}} }
	for from, want := range map[string]int{"n9": 0, "n2": 1} {
		asked = 0
		conn, err := f.from(from)(t.Context(), "n1:7400")
		if err != nil {
			t.Fatal(err)
		}
		dial := HelloDialer(func(context.Context, string) (net.Conn, error) { return conn, nil })
		_, err = dial.Say(t.Context(), "n1:7400", Hello{Self: Member{ID: "n2"}, Joining: true})
		if (err == nil) != (want == 1) || asked != want {
			t.Errorf("a connection of %s: %v, asked %d times", from, err, asked)
		}
	}
}
