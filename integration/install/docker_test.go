package install

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

// healthy waits until the Dockerfile's health check passes in a container.
func (c *container) healthy() {
	c.t.Helper()
	c.cli().eventually(c.t, imageCommand(c.t, "HEALTHCHECK .*")[1:]...)
}

func (c *container) cli() cli {
	return func(ctx context.Context, args ...string) *exec.Cmd {
		return c.command(ctx, harness.Binary(c.t), args...)
	}
}

// TestDockerRun runs the first docker run command of docs/docker.md.
func TestDockerRun(t *testing.T) {
	t.Parallel()
	harness.Long(t)
	line := regexp.MustCompile(`docker run (?:.*\\\n)*.*`).FindString(read(t, "../../docs/docker.md"))
	c := newNetwork(t).container("flotilla")
	// The cluster port keeps its default, which may be taken on this machine.
	c.env = []string{"FLOTILLA_CLUSTER_ADDR=127.0.0.1:0"}
	published := map[string]string{}
	words := strings.Fields(line)
	for i, word := range words {
		switch word {
		case "-e":
			c.env = append(c.env, words[i+1])
		case "-v":
			c.mount(t.TempDir(), strings.Split(words[i+1], ":")[1])
		case "-p":
			parts := strings.Split(words[i+1], ":")
			if parts[0] != "127.0.0.1" {
				t.Fatalf("a node without authentication is published at %s", words[i+1])
			}
			published[parts[1]] = c.net.addr(c.name, parts[2])
		}
	}
	if len(published) != 2 || len(c.mounts) != 1 || words[len(words)-1] != "flotilla" {
		t.Fatalf("want two ports, a volume and the image's default command: %s", line)
	}
	c.startNode(imageCommand(t, ""))
	c.healthy()
	c.cli().run(t, "status")
	exchange(t, "mqtt://"+published["1883"], "mqtt://"+published["1883"])
	_, err := get(t.Context(), "http://"+published["8080"]+"/ui/")
	must(t, err)
	if !strings.Contains(read(t, c.root+c.mounts[0]+"/node.json"), "cluster") {
		t.Error("the node does not keep its data in the volume")
	}
}

// service is a service in the output of docker compose config.
type service struct {
	Command     []string
	Environment map[string]string
	Image       string
	Build       struct {
		Context, Target string
		Tags            []string
	}
	Ports []struct {
		HostIP    string `json:"host_ip"`
		Published string
		Target    int
	}
	Volumes []struct{ Type, Source, Target string }
}

// composeConfig returns the compose file as JSON, as Docker Compose resolves it.
func composeConfig(t *testing.T) string {
	t.Helper()
	command := []string{"docker", "compose"}
	if exec.CommandContext(t.Context(), "docker", "compose", "version").Run() != nil {
		need(t, "docker-compose")
		command = []string{"docker-compose"}
	}
	command = append(command, "-f", "../../deploy/compose/compose.yaml", "--profile", "cli", "config", "--format", "json")
	return mustOutput(t, exec.CommandContext(t.Context(), command[0], command[1:]...))
}

// composeProject returns a container for each service of the compose file, with its volumes mounted.
func composeProject(t *testing.T) (map[string]service, map[string]*container) {
	t.Helper()
	var project struct{ Services map[string]service }
	must(t, json.Unmarshal([]byte(composeConfig(t)), &project))

	net, volumes, containers := newNetwork(t), map[string]string{}, map[string]*container{}
	for name, s := range project.Services {
		c := net.container(name)
		containers[name], net.names[name] = c, []string{name}
		for key, value := range s.Environment {
			c.env = append(c.env, key+"="+value)
		}
		for _, v := range s.Volumes {
			if v.Type == "bind" {
				volumes[v.Source] = v.Source
			} else if volumes[v.Source] == "" {
				volumes[v.Source] = t.TempDir()
			}
			c.mount(volumes[v.Source], v.Target)
		}
		for _, port := range s.Ports {
			if port.HostIP != "127.0.0.1" {
				t.Errorf("%s publishes port %s on a non-loopback address", name, port.Published)
			}
		}
		if target := s.Build.Target; target != "" && !strings.Contains(read(t, "../../Dockerfile"), " AS "+target+"\n") {
			t.Errorf("%s: the Dockerfile has no stage %s", name, target)
		}
	}
	return project.Services, containers
}

// TestCompose runs the setup script, the nodes, the command line and Prometheus. Grafana's files are only read.
func TestCompose(t *testing.T) {
	t.Parallel()
	harness.Long(t)
	services, containers := composeProject(t)
	setup := func(args ...string) (certificate string) {
		command := services["setup"].Command
		cmd := containers["setup"].command(t.Context(), command[0], append(command[1:], args...)...)
		cmd.Env = append(cmd.Env, pathWithFlotilla(t))
		mustOutput(t, cmd)
		return read(t, containers["n1"].root+"/etc/flotilla/secrets/node.pem")
	}
	first := setup()
	nodes := map[string]string{"n1": "", "n2": "", "n3": ""}
	if again := setup(); again != first {
		t.Error("the second docker compose up replaces the certificates")
	}
	if setup("renew") == first {
		t.Error("renew keeps the old certificate")
	}
	for name := range nodes {
		containers[name].startNode(imageCommand(t, ""))
	}
	for name := range nodes {
		containers[name].healthy()
	}
	admin, net := containers["cli"].cli(), containers["cli"].net
	admin.waitNodes(t, nodes)
	refusesAnonymous(t, net.addr("n1", "1883"), net.addr("n1", "8080"))
	exchange(t, "mqtt://"+net.addr("n1", "1883"), "mqtt://"+net.addr("n3", "1883"), admin.addUser(t, "ann")...)

	grafana := containers["grafana"]
	for file, want := range map[string]string{
		"/etc/grafana/provisioning/datasources/flotilla.yaml":                        fmt.Sprint("http://prometheus:", services["prometheus"].Ports[0].Target),
		"/etc/grafana/provisioning/dashboards/flotilla.yaml":                         "path: /etc/grafana/dashboards}",
		services["grafana"].Environment["GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH"]: "flotilla_ready",
	} {
		if !strings.Contains(read(t, grafana.root+file), want) {
			t.Errorf("Grafana's %s lacks %q", file, want)
		}
	}
	scrapesNodes(t, containers["prometheus"])
}

func scrapesNodes(t *testing.T, c *container) {
	t.Helper()
	need(t, "prometheus")
	const config = "/etc/prometheus/prometheus.yml" // the default of the image
	c.localizeFile(config)
	c.start("prometheus", "--config.file="+config, "--storage.tsdb.path=/prometheus", "--web.listen-address=0.0.0.0:9090")
	for path, want := range map[string]string{"query?query=sum(flotilla_ready)": `"3"]`, "rules": "flotilla_raft_has_leader"} {
		harness.Wait(t, harness.Patience, "Prometheus: "+path, func(ctx context.Context) error {
			body, err := get(ctx, "http://"+c.net.addr(c.name, "9090")+"/api/v1/"+path)
			if err == nil && !strings.Contains(body, want) {
				err = fmt.Errorf("no %s in %s", want, body)
			}
			return err
		})
	}
}

func TestComposeUpgradesCLIWithNodes(t *testing.T) {
	t.Parallel()
	services, _ := composeProject(t)
	for _, name := range []string{"n1", "n2", "n3", "cli"} {
		if s := services[name]; s.Build.Context == "" || s.Image != "" {
			t.Errorf("docker compose build %s does not build an image with the default name: %+v", name, s)
		}
	}
	if tags := services["n1"].Build.Tags; !slices.Contains(tags, "flotilla-cli") {
		t.Errorf("building n1 does not replace the image of cli: its tags are %q", tags)
	}
}

func TestComposeSetupKeepsLFOnWindows(t *testing.T) {
	t.Parallel()
	need(t, "git")
	git := exec.CommandContext(t.Context(), "sh", "-c",
		"git init -q && git add . && rm setup.sh && git -c core.autocrlf=true checkout setup.sh")
	git.Dir, git.Env = t.TempDir(), []string{"PATH=" + os.Getenv("PATH")}
	write(t, git.Dir+"/.gitattributes", read(t, "../../.gitattributes"))
	script := write(t, git.Dir+"/setup.sh", read(t, "../../deploy/compose/setup.sh"))
	mustOutput(t, git)
	if strings.Contains(read(t, script), "\r") {
		t.Error("Git for Windows checks setup.sh out with CRLF")
	}
}

func TestComposeSetupReplacesNode(t *testing.T) {
	t.Parallel()
	harness.Long(t)
	dir, path := t.TempDir(), pathWithFlotilla(t)
	for _, volume := range []string{"ca", "admin", "n1", "n2", "n3"} {
		must(t, os.Mkdir(dir+"/"+volume, 0o700))
	}
	setup := func(stdin, args string) error {
		cmd := exec.CommandContext(t.Context(), "sh", append([]string{"../../deploy/compose/setup.sh", dir}, strings.Fields(args)...)...)
		cmd.Env, cmd.Stdin = []string{path}, strings.NewReader(stdin)
		_, err := output(cmd)
		return err
	}
	secrets := func() string { return read(t, dir+"/n3/node.pem") + read(t, dir+"/n3/join.token") }
	must(t, setup("", ""))
	before := secrets()
	for args, stdin := range map[string]string{
		"replace n3=n3b":        "",
		"replace n3=n3c":        "no endpoint is reachable",
		"replace":               "token",
		"replace n3":            "token",
		"replace n3=n1":         "token",
		"replace n3=n3/../n1":   "token",
		"replace n3=n3b n4=n4b": "token",
		"rename n3=n3b":         "token",
	} {
		if setup(stdin, args) == nil {
			t.Errorf("%s succeeds with the input %q", args, stdin)
		}
	}
	must(t, setup("", ""))
	if secrets() != before {
		t.Error("a rejected command has changed the secrets")
	}
	for _, args := range []string{"replace n3=n3b", "", "renew"} {
		must(t, setup("token\n", args))
		if secrets() != read(t, dir+"/ca/n3b/node.pem")+"token\n" {
			t.Errorf("after %q, n3 lacks the certificate of n3b or the new token", args)
		}
	}

	before = secrets()
	must(t, os.RemoveAll(dir+"/ca"))
	must(t, os.Mkdir(dir+"/ca", 0o700))
	must(t, setup("", ""))
	if setup("", "renew") == nil || secrets() != before {
		t.Error("without the CA, renew succeeds or the secrets change")
	}
}
