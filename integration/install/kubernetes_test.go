package install

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

const plainManifest = "../../deploy/kubernetes/flotilla.yaml"

// checkConventions checks what every deployment of the nodes needs, with or without Helm.
func checkConventions(t *testing.T, all objects) {
	t.Helper()
	set, peers := all["StatefulSet/flotilla"], all["Service/flotilla-peers"]
	spec, retention := set.Spec.Template.Spec, set.Spec.PersistentVolumeClaimRetentionPolicy
	if len(spec.Containers) != 1 {
		t.Fatalf("the pod has %d containers", len(spec.Containers))
	}
	node := spec.Containers[0]
	text, err := json.Marshal(set.raw)
	must(t, err)
	budget, hasBudget := all["PodDisruptionBudget/flotilla"]
	for rule, holds := range map[string]bool{
		"pods start together":           set.Spec.PodManagementPolicy == "Parallel",
		"unready pods find each other":  peers.Spec.PublishNotReadyAddresses && peers.Spec.ClusterIP == "None",
		"one pod is evicted at a time":  set.Spec.Replicas == 1 || hasBudget && budget.Spec.MaxUnavailable == 1 && budget.selects(set),
		"a node has time to drain":      spec.TerminationGracePeriodSeconds > 65,
		"volumes outlive their pods":    retention["whenScaled"] == "Retain" && retention["whenDeleted"] == "Retain",
		"only readiness is probed":      node.ReadinessProbe != nil && node.LivenessProbe == nil && node.StartupProbe == nil,
		"a restarted node can catch up": set.Spec.Replicas == 1 || node.ReadinessProbe != nil && node.ReadinessProbe.InitialDelaySeconds >= 15,
		"no hook changes membership":    node.Lifecycle == nil,
		"the certificate sets the ID":   !strings.Contains(string(text), "node-id") && !strings.Contains(string(text), "NODE_ID"),
		"pods are spread over hosts":    strings.Contains(string(text), `"topologyKey":"kubernetes.io/hostname"`),
		"pods are spread over zones":    strings.Contains(string(text), `"topologyKey":"topology.kubernetes.io/zone"`),
		"CPU and memory are requested":  node.Resources.Requests["cpu"] != nil && node.Resources.Requests["memory"] != nil,
		"the restricted policy is met":  spec.SecurityContext.RunAsNonRoot && spec.SecurityContext.SeccompProfile.Type == "RuntimeDefault",
		"the admin port has a Service":  all["Service/flotilla-admin"].selects(set),
		"admins reach unready pods":     all["Service/flotilla-admin"].Spec.PublishNotReadyAddresses,
		"the MQTT ports have a Service": all["Service/flotilla"].selects(set) || all["Service/flotilla"].selects(all["Deployment/flotilla-gateways"]),
	} {
		if !holds {
			t.Errorf("this rule is broken: %s", rule)
		}
	}
	for _, m := range node.VolumeMounts {
		if m.Name == "tls" && m.SubPath != "ca.pem" && !strings.HasPrefix(m.SubPathExpr, "$(POD_NAME).") {
			t.Errorf("a pod sees the keys of others at %s", m.MountPath)
		}
	}
	ports := map[string]bool{}
	for _, port := range node.Ports {
		ports[port.Name], ports[fmt.Sprint(port.ContainerPort)] = true, true
	}
	for key, o := range all {
		for _, port := range o.Spec.Ports {
			if !ports[fmt.Sprint(port.Port)] {
				t.Errorf("%s: the pod has no port %d", key, port.Port)
			}
		}
		if o.Kind == "PodMonitor" && (!o.selects(set) || !ports[o.Spec.PodMetricsEndpoints[0].Port]) {
			t.Errorf("%s does not scrape the nodes", key)
		}
	}
}

// TestStatefulSet runs the plain manifest. One host has no zone, which must not stop its node.
func TestStatefulSet(t *testing.T) {
	t.Parallel()
	manifest := read(t, plainManifest)
	checkConventions(t, parse(t, manifest, read(t, "../../deploy/kubernetes/monitoring/podmonitor.yaml")))
	harness.Long(t)
	k := newKubelet(t)
	k.zoneLabel = true
	k.apply(mustOutput(t, k.secretsScript("flotilla", "3")))
	k.apply(manifest)
	for _, p := range []pod{k.startNode(0, "a"), k.startNode(1, "b"), k.startNode(2, "")} {
		p.passes(p.spec.ReadinessProbe)
	}
	k.admin().waitNodes(t, map[string]string{"flotilla-0": "a", "flotilla-1": "b", "flotilla-2": ""})
	exchange(t, "mqtt://"+k.net.addr("flotilla-0", "1883"), "mqtt://"+k.net.addr("flotilla-2", "1883"), k.admin().addUser(t, "ann")...)
	refusesAnonymous(t, k.net.addr("flotilla-0", "1883"), k.net.addr("flotilla-0", "8080"))
}

// TestSecretsScript checks that another run changes only what it is asked to change.
func TestSecretsScript(t *testing.T) {
	t.Parallel()
	k := newKubelet(t)
	if out, err := output(k.secretsScript("--existing", "flotilla", "5")); err == nil || out != "" {
		t.Fatalf("secrets.sh --existing without a CA: %v, and it printed %d bytes", err, len(out))
	}
	var before map[string]string
	for _, step := range []struct{ args, changed string }{
		{"flotilla 1", "ca.pem flotilla-0.key flotilla-0.pem hash token type"},
		{"flotilla 2", "flotilla-1.key flotilla-1.pem"},
		{"flotilla 1", ""},
		{"--existing flotilla 2", ""},
		{"--replace flotilla-1 flotilla 2", "flotilla-1.key flotilla-1.pem"},
		{"--renew flotilla 2", "flotilla-0.key flotilla-0.pem flotilla-1.key flotilla-1.pem"},
	} {
		now := map[string]string{}
		for _, secret := range parse(t, mustOutput(t, k.secretsScript(strings.Fields(step.args)...))) {
			maps.Copy(now, secret.Data)
			now["type"], _ = secret.raw["type"].(string)
		}
		changed := slices.DeleteFunc(slices.Sorted(maps.Keys(now)), func(key string) bool { return now[key] == before[key] })
		if got := strings.Join(changed, " "); got != step.changed || len(now) < len(before) {
			t.Errorf("secrets.sh %s: %d entries, changed %q, want %q", step.args, len(now), got, step.changed)
		}
		before = now
	}
	for name, secret := range parse(t, mustOutput(t, newKubelet(t).secretsScript("flotilla", "1"))) {
		if kind := secret.raw["type"]; kind == nil || kind == before["type"] {
			t.Errorf("%s of a new CA has the type %v, so it can overwrite that of a running cluster", name, kind)
		}
	}
	must(t, os.Remove(k.secrets+"/secret-type"))
	if strings.Contains(mustOutput(t, k.secretsScript("flotilla", "2")), "\ntype:") {
		t.Error("the Secrets of a directory from an earlier version change their immutable type")
	}
	if id := read(t, k.secrets+"/pods/flotilla-1"); id != "flotilla-1-2\n" {
		t.Errorf("the replaced pod has the node ID %q", id)
	}
	for _, args := range []string{"flotilla", "flotilla 0", "other 3", "--replace flotilla-7 flotilla 3", "--force flotilla 3"} {
		if out, err := output(k.secretsScript(strings.Fields(args)...)); err == nil || out != "" {
			t.Errorf("secrets.sh %s: %v, and it printed %d bytes", args, err, len(out))
		}
	}
}

func TestStatefulSetSchema(t *testing.T) {
	t.Parallel()
	checkSchema(t, parse(t, read(t, plainManifest)))
}

// checkSchema has kubectl decode objects into its own types and encode them again, without a server. That fails
// for a value of the wrong type, and drops unknown fields. kubectl can do so offline for workloads and Services.
func checkSchema(t *testing.T, all objects) {
	t.Helper()
	need(t, "kubectl")
	for key, o := range all {
		var args []string
		switch o.Kind {
		case "StatefulSet", "Deployment":
			args = []string{"set", "env", "UNUSED=x"}
		case "Service":
			args = []string{"set", "selector", "unused=x"}
		default:
			continue
		}
		source, err := json.Marshal(o.raw)
		must(t, err)
		cmd := exec.CommandContext(t.Context(), "kubectl", append(args, "--local", "-f", "-", "-o", "json")...)
		cmd.Env = []string{"HOME=" + t.TempDir()} // no kubeconfig
		cmd.Stdin = strings.NewReader(string(source))
		var known map[string]any
		must(t, json.Unmarshal([]byte(mustOutput(t, cmd)), &known))
		for _, path := range lostPaths("", o.raw, known) {
			if o.Kind != "Service" || !strings.HasPrefix(path, ".spec.selector.") {
				t.Errorf("%s: kubectl does not know %s", key, path)
			}
		}
	}
}

// lostPaths lists the fields of a that are missing in b. A null counts as an absent field.
func lostPaths(path string, a, b any) (lost []string) {
	switch a := a.(type) {
	case map[string]any:
		other, _ := b.(map[string]any)
		for k, v := range a {
			if w, ok := other[k]; ok {
				lost = append(lost, lostPaths(path+"."+k, v, w)...)
			} else if v != nil {
				lost = append(lost, path+"."+k)
			}
		}
	case []any:
		other, _ := b.([]any)
		for i, v := range a {
			if i >= len(other) {
				return append(lost, fmt.Sprintf("%s[%d]", path, i))
			}
			lost = append(lost, lostPaths(fmt.Sprintf("%s[%d]", path, i), v, other[i])...)
		}
	}
	return lost
}
