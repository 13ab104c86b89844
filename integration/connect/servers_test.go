package connect

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/connect/link"
)

// tool finds a program on the PATH, or where Debian puts it.
func tool(t *testing.T, name, debian string) string {
	t.Helper()
	if path, err := exec.LookPath(name); err == nil {
		return path
	}
	for _, dir := range []string{"/usr/sbin/", "/usr/lib/postgresql/*/bin/"} {
		if found, _ := filepath.Glob(dir + name); len(found) > 0 {
			return found[len(found)-1]
		}
	}
	harness.Need(t, fmt.Errorf("%s is not installed (Debian package %s)", name, debian))
	return ""
}

type postgresServer struct {
	*process
	t    *testing.T
	addr string
}

func postgresURL(addr string) string {
	return "postgres://flotilla:secret@" + addr + "/postgres?sslmode=disable"
}

func startPostgres(t *testing.T) *postgresServer {
	initdb, server := tool(t, "initdb", "postgresql"), tool(t, "postgres", "postgresql")
	dir, err := os.MkdirTemp("", "flotilla-postgres-") // another user cannot enter t.TempDir
	must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	addr, port := freeAddr(t)
	s := &postgresServer{t: t, addr: addr, process: &process{quit: syscall.SIGQUIT}}
	if os.Getuid() == 0 { // PostgreSQL refuses to run as root
		const nobody = 65534
		s.user = &syscall.Credential{Uid: nobody, Gid: nobody}
		must(t, os.Chown(dir, nobody, nobody))
	}
	cmd := exec.Command(initdb, "-D", "data", "-U", "flotilla", "-A", "scram-sha-256", "-E", "UTF8",
		"--no-locale", "--no-sync", "--pwfile", write(t, dir+"/password", "secret"))
	cmd.Dir, cmd.SysProcAttr = dir, &syscall.SysProcAttr{Credential: s.user}
	initPostgres(t, cmd, dir+"/data")
	s.argv = []string{server, "-D", dir + "/data", "-h", "127.0.0.1", "-p", port, "-k", "", "-c", "timezone=UTC"}
	s.ready = func(ctx context.Context) error {
		_, err := query(ctx, addr, "select ''", pgx.RowTo[string])
		return err
	}
	s.run(t)
	return s
}

// initPostgres runs initdb for the first server. Later ones get a copy of its result, which takes far less CPU.
func initPostgres(t *testing.T, initdb *exec.Cmd, data string) {
	building.Lock()
	defer building.Unlock()
	template := filepath.Join(binDir, "postgres")
	steps := []*exec.Cmd{exec.CommandContext(t.Context(), "cp", "-a", template, data)}
	if _, err := os.Stat(template); err != nil {
		steps = []*exec.Cmd{initdb, exec.CommandContext(t.Context(), "cp", "-a", data, template)}
	}
	for _, cmd := range steps {
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", cmd, err, out)
		}
	}
}

func query[T any](ctx context.Context, addr, sql string, row pgx.RowToFunc[T]) ([]T, error) {
	conn, err := pgx.Connect(ctx, postgresURL(addr))
	if err != nil {
		return nil, err
	}
	defer conn.Close(ctx)
	rows, _ := conn.Query(ctx, sql)
	return pgx.CollectRows(rows, row)
}

// sql runs a statement whose rows have one text.
func (s *postgresServer) sql(statement string) []string {
	s.t.Helper()
	rows, err := query(s.t.Context(), s.addr, statement, pgx.RowTo[string])
	must(s.t, err)
	return rows
}

type influxServer struct {
	*process
	addr string
}

// startInflux makes the database plant.
func startInflux(t *testing.T) *influxServer {
	s, dir := &influxServer{}, t.TempDir()
	s.addr, _ = freeAddr(t)
	backups, _ := freeAddr(t)
	file := write(t, dir+"/influxdb.conf", fmt.Sprintf(`reporting-disabled = true
reporting-enabled = false
bind-address = %q
[meta]
dir = "%[2]s/meta"
[data]
dir = "%[2]s/data"
wal-dir = "%[2]s/wal"
query-log-enabled = false
[monitor]
store-enabled = false
[http]
bind-address = %[3]q
log-enabled = false
`, backups, dir, s.addr))
	s.process = &process{argv: []string{tool(t, "influxd", "influxdb"), "-config", file}}
	s.ready = func(ctx context.Context) error {
		_, err := s.query(ctx, "create database plant")
		return err
	}
	s.run(t)
	return s
}

// query returns rows that begin with their time.
func (s *influxServer) query(ctx context.Context, q string) (rows [][]any, err error) {
	body, err := fetch(ctx, "POST", "http://"+s.addr+"/query?db=plant&q="+url.QueryEscape(q))
	if err != nil {
		return nil, err
	}
	var answer struct {
		Results [1]struct{ Series [1]struct{ Values [][]any } }
	}
	err = json.Unmarshal(body, &answer)
	return answer.Results[0].Series[0].Values, err
}

func startMosquitto(t *testing.T, more string) string {
	addr, port := freeAddr(t)
	file := write(t, t.TempDir()+"/mosquitto.conf",
		"listener "+port+" 127.0.0.1\nallow_anonymous true\nuser root\n"+more)
	ready := func(ctx context.Context) error { return link.Probe(ctx, at(addr), "probe") }
	(&process{argv: []string{tool(t, "mosquitto", "mosquitto"), "-c", file}, ready: ready}).run(t)
	return addr
}

func proxy(t *testing.T, addr string) *harness.Proxy {
	p, err := harness.NewProxy(addr, nil)
	must(t, err)
	t.Cleanup(p.Close)
	return p
}

// advertised makes kfake tell its clients the address of a proxy.
type advertised struct {
	net.Listener
	addr net.Addr
}

func (a advertised) Addr() net.Addr { return a.addr }

// startKafka returns the proxy through which all clients reach it.
func startKafka(t *testing.T, opts ...kfake.Opt) *harness.Proxy {
	_, front := startKafkaCluster(t, opts...)
	return front
}

func startKafkaCluster(t *testing.T, opts ...kfake.Opt) (*kfake.Cluster, *harness.Proxy) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	front := proxy(t, listener.Addr().String())
	listen := kfake.ListenFn(func(network, _ string) (net.Listener, error) {
		addr, err := net.ResolveTCPAddr(network, front.Addr())
		return advertised{listener, addr}, err
	})
	c, err := kfake.NewCluster(append(opts, kfake.NumBrokers(1), listen)...)
	must(t, err)
	t.Cleanup(c.Close)
	return c, front
}

func kafkaClient(t *testing.T, addr string, opts ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(addr),
		kgo.MetadataMinAge(100*time.Millisecond))...)
	must(t, err)
	t.Cleanup(client.Close)
	return client
}

// poll hands over records until none comes for a moment.
func poll(ctx context.Context, client *kgo.Client, got func(*kgo.Record)) {
	for more := true; more; {
		round, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
		fetches := client.PollFetches(round)
		cancel()
		fetches.EachRecord(got)
		more = fetches.NumRecords() > 0
	}
}

// hook is a web server that keeps the bodies which it has answered with 204.
type hook struct {
	url    string
	status atomic.Int32
	bodies list[string]
}

func startHook(t *testing.T) *hook {
	h := &hook{}
	h.status.Store(204)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		status := int(h.status.Load())
		w.WriteHeader(status)
		if status != 204 {
			fmt.Fprint(w, "<!DOCTYPE html><html><body>Something is wrong</body></html>")
		} else if err == nil {
			h.bodies.add(string(body))
		}
	}))
	t.Cleanup(server.Close)
	h.url = server.URL
	return h
}

// distinct returns the bodies in the order of their first arrival.
func (h *hook) distinct() any {
	var first []string
	for _, body := range h.bodies.all() {
		if !slices.Contains(first, body) {
			first = append(first, body)
		}
	}
	return first
}
