package install

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

// object has the fields of Kubernetes objects that the tests read.
type object struct {
	Kind     string
	Metadata struct{ Name string }
	Data     map[string]string
	Spec     struct {
		ServiceName, PodManagementPolicy, ClusterIP string
		Replicas, MaxUnavailable                    int
		PublishNotReadyAddresses                    bool
		PersistentVolumeClaimRetentionPolicy        map[string]string
		Selector                                    map[string]any
		Ports                                       []struct{ Port int }
		Template                                    struct {
			Metadata struct{ Labels map[string]string }
			Spec     podSpec
		}
		VolumeClaimTemplates []struct{ Metadata struct{ Name string } }
		PodMetricsEndpoints  []struct{ Port string }
	}
	raw map[string]any
}

type podSpec struct {
	TerminationGracePeriodSeconds int
	SecurityContext               struct {
		RunAsNonRoot   bool
		SeccompProfile struct{ Type string }
	}
	InitContainers, Containers []containerSpec
	Volumes                    []struct {
		Name      string
		Secret    *struct{ SecretName string }
		ConfigMap *struct{ Name string }
		Projected any
	}
}

type containerSpec struct {
	Name, Image   string
	Command, Args []string
	Env           []struct {
		Name, Value string
		ValueFrom   struct{ FieldRef struct{ FieldPath string } }
	}
	Ports []struct {
		Name          string
		ContainerPort int
	}
	Resources                     struct{ Requests map[string]any }
	VolumeMounts                  []struct{ Name, MountPath, SubPath, SubPathExpr string }
	ReadinessProbe, LivenessProbe *probe
	StartupProbe, Lifecycle       any
}

type probe struct {
	Exec                struct{ Command []string }
	HTTPGet             struct{ Path, Port string }
	InitialDelaySeconds int
}

// objects holds manifests by "Kind/name".
type objects map[string]object

func parse(t testing.TB, manifests ...string) objects {
	t.Helper()
	all := objects{}
	in := yaml.NewDecoder(strings.NewReader(strings.Join(manifests, "\n---\n")))
	for {
		var o object
		err := in.Decode(&o.raw)
		if errors.Is(err, io.EOF) {
			return all
		}
		must(t, err)
		if o.raw == nil {
			continue
		}
		b, err := json.Marshal(o.raw)
		must(t, err)
		must(t, json.Unmarshal(b, &o))
		all[o.Kind+"/"+o.Metadata.Name] = o
	}
}

// selects reports whether the selector of a Service, a budget or a PodMonitor matches the pods of a workload.
func (o object) selects(workload object) bool {
	selector := o.Spec.Selector
	if labels, ok := selector["matchLabels"].(map[string]any); ok {
		selector = labels
	}
	for key, value := range selector {
		if workload.Spec.Template.Metadata.Labels[key] != value {
			return false
		}
	}
	return len(selector) > 0
}

// kubelet runs the pods of some manifests as processes in the namespace "iot".
type kubelet struct {
	t       *testing.T
	net     *network
	objects objects
	secrets string // the directory of secrets.sh
	// zoneLabel says whether pods get their host's zone as a label, as in Kubernetes 1.35.
	zoneLabel bool
}

func newKubelet(t *testing.T) *kubelet {
	need(t, "kubectl")
	return &kubelet{t: t, net: newNetwork(t), objects: objects{}, secrets: filepath.Join(t.TempDir(), "secrets")}
}

// apply stores objects, and updates the DNS names of the Services of the StatefulSet.
func (k *kubelet) apply(manifests string) {
	for key, o := range parse(k.t, manifests) {
		k.objects[key] = o
	}
	set := k.objects["StatefulSet/flotilla"]
	clear(k.net.names)
	for _, service := range k.objects {
		if service.Kind != "Service" || !service.selects(set) {
			continue
		}
		for _, name := range []string{service.Metadata.Name, service.Metadata.Name + ".iot.svc"} {
			for i := range set.Spec.Replicas {
				pod := fmt.Sprint("flotilla-", i)
				k.net.names[name] = append(k.net.names[name], pod)
				if service.Metadata.Name == set.Spec.ServiceName {
					k.net.names[pod+"."+name] = []string{pod}
				}
			}
		}
	}
}

func (k *kubelet) secretsScript(args ...string) *exec.Cmd {
	args = append([]string{"--dir", k.secrets}, args...)
	cmd := exec.CommandContext(k.t.Context(), "../../deploy/kubernetes/secrets.sh", args...)
	cmd.Env = []string{pathWithFlotilla(k.t), "HOME=" + k.t.TempDir()}
	return cmd
}

func (k *kubelet) addSecret(name string, data map[string]string) {
	secret := object{Data: map[string]string{}}
	for key, value := range data {
		secret.Data[key] = base64.StdEncoding.EncodeToString([]byte(value))
	}
	k.objects["Secret/"+name] = secret
}

// addTLSSecret creates a server certificate for 127.0.0.1 and returns the file of its CA.
func (k *kubelet) addTLSSecret(name string) string {
	dir := k.t.TempDir()
	harness.WriteCertificate(k.t, dir+"/ca", dir+"/cert", dir+"/key")
	k.addSecret(name, map[string]string{"tls.crt": read(k.t, dir+"/cert"), "tls.key": read(k.t, dir+"/key")})
	return dir + "/ca"
}

// admin is the command line of an operator who has forwarded the admin port of the first pod.
func (k *kubelet) admin() cli {
	return hostCLI(k.t, "FLOTILLA_ENDPOINT=http://"+k.net.addr("flotilla-0", "8080"),
		"FLOTILLA_TOKEN_FILE="+k.secrets+"/admin.key")
}

// volumes creates a directory for each volume of a pod.
func (k *kubelet) volumes(workload object) map[string]string {
	dirs := map[string]string{}
	for _, claim := range workload.Spec.VolumeClaimTemplates {
		dirs[claim.Metadata.Name] = k.t.TempDir()
		must(k.t, os.Mkdir(dirs[claim.Metadata.Name]+"/lost+found", 0o700))
	}
	for _, v := range workload.Spec.Template.Spec.Volumes {
		dirs[v.Name] = k.t.TempDir()
		var key string
		switch {
		case v.Secret != nil:
			key = "Secret/" + v.Secret.SecretName
		case v.ConfigMap != nil:
			key = "ConfigMap/" + v.ConfigMap.Name
		default:
			continue
		}
		source, ok := k.objects[key]
		if !ok {
			k.t.Fatalf("the volume %s needs %s, which does not exist", v.Name, key)
		}
		for name, text := range source.Data {
			if v.Secret != nil {
				b, err := base64.StdEncoding.DecodeString(text)
				must(k.t, err)
				text = string(b)
			}
			write(k.t, filepath.Join(dirs[v.Name], name), text)
		}
	}
	return dirs
}

// container sets up the environment and the mounts of a container, and returns its expanded arguments.
func (k *kubelet) container(pod, zone string, spec containerSpec, volumes map[string]string) (*container, []string) {
	c := k.net.container(pod)
	fields := map[string]string{"metadata.name": pod, "spec.nodeName": "host-of-" + pod}
	if k.zoneLabel {
		fields["metadata.labels['topology.kubernetes.io/zone']"] = zone
	}
	var pairs []string
	expand := func(s string) string { return strings.NewReplacer(pairs...).Replace(s) }
	for _, e := range spec.Env {
		value := expand(e.Value) + fields[e.ValueFrom.FieldRef.FieldPath]
		pairs = append(pairs, "$("+e.Name+")", value)
		c.env = append(c.env, e.Name+"="+value)
	}
	for _, m := range spec.VolumeMounts {
		if volumes[m.Name] == "" {
			k.t.Fatalf("the pod has no volume %s", m.Name)
		}
		c.mount(filepath.Join(volumes[m.Name], m.SubPath, expand(m.SubPathExpr)), m.MountPath)
	}
	var args []string
	for _, arg := range slices.Concat(spec.Command, spec.Args) {
		args = append(args, expand(arg))
	}
	return c, args
}

// apiServer serves the Node object of one host to the holder of a token. It writes that token and its CA into
// dir, and returns the variables by which a pod finds it.
func (k *kubelet) apiServer(host, zone, dir string) []string {
	labels := map[string]string{"topology.kubernetes.io/region": "region", "x.topology.kubernetes.io/zone": "wrong"}
	if zone != "" {
		labels["topology.kubernetes.io/zone"] = zone
	}
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/api/v1/nodes/"+host || r.Header.Get("Authorization") != "Bearer token" {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		out := json.NewEncoder(w)
		if strings.HasSuffix(host, "0") { // the API server indents its responses for some clients
			out.SetIndent("", "  ")
		}
		_ = out.Encode(map[string]any{"metadata": map[string]any{
			"labels": labels, "annotations": map[string]string{"old": `{"topology.kubernetes.io/zone":"wrong"}`},
		}})
	}))
	k.t.Cleanup(server.Close)
	write(k.t, dir+"/token", "token")
	write(k.t, dir+"/ca.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	ip, port, err := net.SplitHostPort(server.Listener.Addr().String())
	must(k.t, err)
	return []string{"KUBERNETES_SERVICE_HOST=" + ip, "KUBERNETES_SERVICE_PORT=" + port}
}

// pod is a running pod.
type pod struct {
	*container
	spec containerSpec
	exit func(syscall.Signal) int
}

// prepareNode runs the init containers of a pod of the StatefulSet, with new volumes, on a host in the given zone.
func (k *kubelet) prepareNode(ordinal int, zone string) (*container, []string) {
	k.t.Helper()
	set, name := k.objects["StatefulSet/flotilla"], fmt.Sprint("flotilla-", ordinal)
	volumes := k.volumes(set)
	for _, spec := range set.Spec.Template.Spec.InitContainers {
		need(k.t, "curl")
		c, args := k.container(name, zone, spec, volumes)
		c.env = append(c.env, k.apiServer("host-of-"+name, zone, volumes["kube-api"])...)
		mustOutput(k.t, c.command(k.t.Context(), args[0], args[1:]...))
	}
	return k.container(name, zone, set.Spec.Template.Spec.Containers[0], volumes)
}

func (k *kubelet) startNode(ordinal int, zone string) pod {
	k.t.Helper()
	c, args := k.prepareNode(ordinal, zone)
	return pod{c, k.objects["StatefulSet/flotilla"].Spec.Template.Spec.Containers[0], c.startNode(args)}
}

// passes waits until a probe succeeds.
func (p pod) passes(pr *probe) {
	p.t.Helper()
	if command := pr.Exec.Command; len(command) > 0 {
		// The probe uses the default admin address, which the substitutions do not see.
		hostCLI(p.t, "FLOTILLA_ENDPOINT=http://"+p.net.addr(p.name, "8080")).eventually(p.t, command[1:]...)
		return
	}
	url := ""
	for _, port := range p.spec.Ports {
		if port.Name == pr.HTTPGet.Port {
			url = "http://" + p.net.addr(p.name, fmt.Sprint(port.ContainerPort)) + pr.HTTPGet.Path
		}
	}
	harness.Wait(p.t, harness.Patience, "a probe of "+p.name, func(ctx context.Context) error {
		_, err := get(ctx, url)
		return err
	})
}

func get(ctx context.Context, url string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", harness.Never(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s: %s", url, resp.Status, body)
	}
	return string(body), err
}
