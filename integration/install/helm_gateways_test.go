package install

import (
	"encoding/json"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

func TestChartGatewayManifests(t *testing.T) {
	t.Parallel()
	render := func(values string, flags ...string) objects {
		return parse(t, mustOutput(t, template(t, values, "1.35.0", flags...)))
	}
	spec := func(o object) string {
		text, err := json.Marshal(o.raw["spec"])
		must(t, err)
		return string(text)
	}
	const deployment, scaler = "Deployment/flotilla-gateways", "HorizontalPodAutoscaler/flotilla-gateways"
	off, all := render("minimal.yaml"), render("gateways.yaml")
	plain := render("minimal.yaml", "--set", "gateways.enabled=true")
	fixed := render("minimal.yaml", "--set", "gateways.enabled=true,gateways.autoscaling.enabled=false")
	pods, set := all[deployment], all["StatefulSet/flotilla"]
	for rule, holds := range map[string]bool{
		"gateways are off by default":       off[deployment].raw == nil && off[scaler].raw == nil,
		"enabling them restarts no node":    spec(off["StatefulSet/flotilla"]) == spec(plain["StatefulSet/flotilla"]),
		"CPU alone needs no adapter":        strings.Contains(spec(plain[scaler]), `"name":"cpu"`) && !strings.Contains(spec(plain[scaler]), "flotilla_gateway_utilization"),
		"the utilization is a fraction":     strings.Contains(spec(all[scaler]), `"averageValue":"600m"`),
		"only the autoscaler sets replicas": pods.Spec.Replicas == 0 && fixed[deployment].Spec.Replicas == 2 && fixed[scaler].raw == nil,
		"clients reach both by default":     plain["Service/flotilla"].selects(pods) && plain["Service/flotilla"].selects(set),
		"exclusive spares the nodes":        all["Service/flotilla"].selects(pods) && !all["Service/flotilla"].selects(set),
		"gateways are no join targets":      !all["Service/flotilla-peers"].selects(pods),
		"each workload has its own budget":  !all["PodDisruptionBudget/flotilla"].selects(pods) && all["PodDisruptionBudget/flotilla-gateways"].selects(pods),
		"Prometheus scrapes the gateways":   all["PodMonitor/flotilla"].selects(pods),
		"a gateway has time to drain":       pods.Spec.Template.Spec.TerminationGracePeriodSeconds > 65,
		"gateways get no node credentials":  !strings.Contains(spec(pods), "flotilla-cluster-tls") && !strings.Contains(spec(pods), "flotilla-join"),
	} {
		if !holds {
			t.Errorf("this rule is broken: %s", rule)
		}
	}
	for set, want := range map[string]string{
		"gateways.enabled=false":               "gateways.exclusive",
		"gateways.autoscaling.minReplicas=30":  "minReplicas",
		"gateways.autoscaling.maxReplicas=300": "maxReplicas",
		"gateways.resources.requests.cpu=null": "requests.cpu",

		"gateways.autoscaling.cpuPercent=0,gateways.autoscaling.utilizationPercent=0": "no metric",
	} {
		if out, err := template(t, "gateways.yaml", "1.35.0", "--set", set).CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
			t.Errorf("--set %s: want an error with %q, got %v: %.300s", set, want, err, out)
		}
	}
}

// TestChartGateways follows docs/kubernetes.md, and runs two gateway pods with one pool certificate and token.
func TestChartGateways(t *testing.T) {
	t.Parallel()
	harness.Long(t)
	k := newKubelet(t)
	k.apply(mustOutput(t, template(t, "gateways.yaml", "1.35.0", "--set", "replicas=1")))
	k.apply(mustOutput(t, k.secretsScript("flotilla", "1")))
	node := k.startNode(0, "")
	node.passes(node.spec.ReadinessProbe)
	admin := k.admin()
	admin.run(t, "cluster", "ca", "issue", "--dir", k.secrets+"/ca", "--pool", "gateway")
	secret := map[string]string{"token": admin.run(t, "cluster", "token", "create", "--pool", "gateway")}
	for _, file := range []string{"ca.pem", "node.pem", "node.key"} {
		secret[file] = read(t, k.secrets+"/ca/gateway/"+file)
	}
	k.addSecret("flotilla-gateways", secret)

	first, second := k.startGateway("first"), k.startGateway("second")
	first.passes(first.spec.ReadinessProbe)
	second.passes(second.spec.ReadinessProbe)
	exchange(t, "mqtt://"+k.net.addr("first", "1883"), "mqtt://"+k.net.addr("second", "1883"), admin.addUser(t, "ann")...)
	if list := admin.run(t, "node", "ls"); strings.Count(list, "gateway,ephemeral") != 2 {
		t.Errorf("node ls does not show two ephemeral gateways:\n%s", list)
	}
	for _, p := range []pod{first, second} {
		if code := p.exit(syscall.SIGTERM); code != 0 {
			t.Errorf("%s exits with %d", p.name, code)
		}
	}
	admin.waitNodes(t, map[string]string{"flotilla-0": ""})
}

// startGateway runs a pod of the gateways' Deployment.
func (k *kubelet) startGateway(name string) pod {
	k.t.Helper()
	deployment := k.objects["Deployment/flotilla-gateways"]
	spec := deployment.Spec.Template.Spec.Containers[0]
	c, args := k.container(name, "", spec, k.volumes(deployment))
	// This kubelet leaves the pod's IP address empty, and gives each pod its own ports on loopback instead.
	at := slices.Index(c.env, "FLOTILLA_ADVERTISE_ADDR=[]:7400")
	if at < 0 {
		k.t.Fatalf("the pod does not advertise its IP address: %v", c.env)
	}
	c.env[at] = "FLOTILLA_ADVERTISE_ADDR=[" + strings.Replace(k.net.addr(name, "7400"), ":", "]:", 1)
	return pod{c, spec, c.startNode(args)}
}
