package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

type objectMeta struct {
	Name, Namespace, UID, DeletionTimestamp string
	Labels                                  map[string]string
}

type podVolume struct {
	Name                  string
	Secret                *struct{ SecretName string }
	ConfigMap             *struct{ Name string }
	PersistentVolumeClaim *struct{ ClaimName string }
	Projected             any
}

// hostedPod runs a pod of a real control plane as processes, with the pod's user, address and mounts. It reads
// Secrets and ConfigMaps only when a container starts, and always probes /readyz over plain HTTP.
type hostedPod struct {
	Metadata objectMeta
	Spec     struct {
		NodeName, RestartPolicy, ServiceAccountName string
		TerminationGracePeriodSeconds               int
		SecurityContext                             struct{ RunAsUser, RunAsGroup, FSGroup int }
		InitContainers, Containers                  []containerSpec
		Volumes                                     []podVolume
	}
	hosts   *podHosts
	dir, ip string
}

func (p *hostedPod) call(ctx context.Context, method, path string, in, out any) error {
	return callKubernetes(ctx, method, "/api/v1/namespaces/"+p.Metadata.Namespace+"/"+path, in, out)
}

func (p *hostedPod) setStatus(ctx context.Context, phase string, ready bool) error {
	condition := jsonMap{"type": "Ready", "status": "False", "lastTransitionTime": time.Now()}
	if ready {
		condition["status"] = "True"
	}
	container := jsonMap{"name": p.Spec.Containers[0].Name, "ready": ready, "state": jsonMap{"running": jsonMap{}}}
	return p.call(ctx, http.MethodPatch, "pods/"+p.Metadata.Name+"/status", jsonMap{
		"metadata": jsonMap{"uid": p.Metadata.UID},
		"status":   jsonMap{"phase": phase, "podIP": p.ip, "conditions": []any{condition}, "containerStatuses": []any{container}},
	}, nil)
}

// run connects the pod to the bridge and applies its restart policy.
func (p *hostedPod) run(ctx context.Context) error {
	const connect = `mkdir -p "$1"; touch "$1/net"
unshare --net="$1/net" sh -ec "ip link add eth0 type veth peer name v$2 netns 1
	ip addr add $2/16 dev eth0; ip link set eth0 up; ip link set lo up"
ip link set "v$2" master pods up`
	if _, err := output(exec.CommandContext(ctx, "sh", "-ec", connect, "sh", p.dir, p.ip)); err != nil {
		return err
	}
	for {
		err := p.runOnce(ctx)
		switch {
		case p.Spec.RestartPolicy == "Always":
			p.hosts.report(ctx, errors.Join(err, p.setStatus(ctx, "Running", false)))
		case err == nil:
			return p.setStatus(ctx, "Succeeded", false)
		default:
			return errors.Join(err, p.setStatus(ctx, "Failed", false))
		}
		if !pause(ctx, 10*time.Second) {
			return nil
		}
	}
}

func (p *hostedPod) runOnce(ctx context.Context) (err error) {
	volumes := map[string]string{}
	for _, v := range p.Spec.Volumes {
		if volumes[v.Name], err = p.prepareVolume(ctx, v); err != nil {
			return err
		}
	}
	if err := p.setStatus(ctx, "Running", false); err != nil {
		return err
	}
	for _, c := range slices.Concat(p.Spec.InitContainers, p.Spec.Containers) {
		if err := p.runContainer(ctx, c, volumes); err != nil {
			return fmt.Errorf("%s: %w", p.Metadata.Name, err)
		}
	}
	return nil
}

// prepareVolume returns a directory that belongs to root and the pod's fsGroup, as on a real host.
func (p *hostedPod) prepareVolume(ctx context.Context, v podVolume) (dir string, err error) {
	dir = p.dir + "/volumes/" + v.Name
	secret := struct{ Data map[string][]byte }{map[string][]byte{}}
	var other struct {
		Data   map[string]string
		Spec   struct{ VolumeName string }
		Status struct{ Token string }
	}
	switch {
	case v.Secret != nil:
		err = p.call(ctx, http.MethodGet, "secrets/"+v.Secret.SecretName, nil, &secret)
	case v.ConfigMap != nil:
		err = p.call(ctx, http.MethodGet, "configmaps/"+v.ConfigMap.Name, nil, &other)
	case v.PersistentVolumeClaim != nil:
		err = p.call(ctx, http.MethodGet, "persistentvolumeclaims/"+v.PersistentVolumeClaim.ClaimName, nil, &other)
		dir = p.hosts.dir + "/volumes/" + other.Spec.VolumeName
	case v.Projected != nil:
		err = errors.Join(p.call(ctx, http.MethodGet, "configmaps/kube-root-ca.crt", nil, &other),
			p.call(ctx, http.MethodPost, "serviceaccounts/"+p.Spec.ServiceAccountName+"/token", jsonMap{}, &other))
		secret.Data["token"] = []byte(other.Status.Token)
	}
	if err != nil {
		return "", err
	}
	for name, text := range other.Data {
		secret.Data[name] = []byte(text)
	}
	err = errors.Join(os.MkdirAll(dir, 0o755), os.Chown(dir, 0, p.Spec.SecurityContext.FSGroup), os.Chmod(dir, 0o775|os.ModeSetgid))
	for name, data := range secret.Data {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), data, 0o644))
	}
	return dir, err
}

// containerArgs returns the arguments of container.sh.
func (p *hostedPod) containerArgs(c containerSpec, volumes map[string]string) []string {
	const imageUser = 65532
	fields := map[string]string{"metadata.name": p.Metadata.Name, "spec.nodeName": p.Spec.NodeName, "status.podIP": p.ip}
	command := append(imageEnv(p.hosts.t), "KUBERNETES_SERVICE_HOST=10.77.0.1", "KUBERNETES_SERVICE_PORT=6443")
	var pairs []string
	expand := func(s string) string { return strings.NewReplacer(pairs...).Replace(s) }
	for _, e := range c.Env {
		value := expand(e.Value) + fields[e.ValueFrom.FieldRef.FieldPath]
		pairs = append(pairs, "$("+e.Name+")", value)
		command = append(command, e.Name+"="+value)
	}
	if len(c.Command) == 0 {
		command = append(command, "flotilla")
	}
	for _, arg := range slices.Concat(c.Command, c.Args) {
		command = append(command, expand(arg))
	}
	ids := p.Spec.SecurityContext
	user := fmt.Sprintf("%d:%d", cmp.Or(ids.RunAsUser, imageUser), cmp.Or(ids.RunAsGroup, imageUser))
	binary := p.hosts.dir + "/images/" + c.Image[strings.LastIndex(c.Image, ":")+1:]
	if _, err := os.Stat(binary); err != nil {
		binary = p.hosts.binary
	}
	args := []string{p.dir + "/root", user, fmt.Sprint(ids.FSGroup), binary, "/image/flotilla"}
	for _, m := range c.VolumeMounts {
		args = append(args, filepath.Join(volumes[m.Name], m.SubPath, expand(m.SubPathExpr)), m.MountPath)
	}
	return slices.Concat(args, []string{"--"}, command)
}

func (p *hostedPod) runContainer(ctx context.Context, c containerSpec, volumes map[string]string) error {
	log, err := os.Create(p.hosts.logFile(p.Metadata.Namespace, p.Metadata.Name))
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }()
	args := []string{"--net=" + p.dir + "/net", "unshare", "--mount", "sh", "-eu", p.hosts.script}
	cmd := exec.CommandContext(ctx, "nsenter", append(args, p.containerArgs(c, volumes)...)...)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = time.Duration(p.Spec.TerminationGracePeriodSeconds) * time.Second
	if err := cmd.Start(); err != nil {
		return err
	}
	var prober sync.WaitGroup
	defer prober.Wait()
	probing, cancel := context.WithCancel(ctx)
	defer cancel()
	if c.ReadinessProbe != nil {
		prober.Go(func() { p.probeReadiness(probing, c.ReadinessProbe) })
	}
	return errors.Join(os.WriteFile(p.dir+"/pid", fmt.Append(nil, cmd.Process.Pid), 0o600), cmd.Wait())
}

func (p *hostedPod) probeReadiness(ctx context.Context, pr *probe) {
	const threshold = 3
	failures, reported := threshold, false
	for delay := pr.InitialDelaySeconds; pause(ctx, time.Duration(delay)*time.Second); delay = 2 {
		attempt, cancel := context.WithTimeout(ctx, 5*time.Second)
		failures++
		if _, err := get(attempt, "http://"+p.ip+":8080/readyz"); err == nil {
			failures = 0
		}
		cancel()
		if ready := failures < threshold; ready != reported && p.setStatus(ctx, "Running", ready) == nil {
			reported = ready
		}
	}
}
