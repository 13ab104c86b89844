package install

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"sync"
	"testing"
	"time"
)

// podHosts stands in for the kubelets and the DNS of the control plane that TestKubernetes starts.
type podHosts struct {
	t                   *testing.T
	dir, script, binary string
	running             sync.WaitGroup
}

type jsonMap = map[string]any

// callKubernetes sends a request through kubectl proxy.
func callKubernetes(ctx context.Context, method, path string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	if in == nil {
		body = nil
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://127.0.0.1:8001"+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	if method == http.MethodPatch {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode >= http.StatusBadRequest {
		text, _ := io.ReadAll(resp.Body)
		return fmt.Errorf("%s %s: %s", method, path, text)
	}
	return json.NewDecoder(resp.Body).Decode(&out)
}

// pause reports whether ctx outlasted d.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

// start runs the scheduled pods and serves their logs until stop is called.
func (h *podHosts) start(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	mux := http.NewServeMux()
	mux.HandleFunc("/containerLogs/{namespace}/{pod}/{container}", func(w http.ResponseWriter, r *http.Request) {
		http.ServeFile(w, r, h.logFile(r.PathValue("namespace"), r.PathValue("pod")))
	})
	logs := &http.Server{Addr: "10.77.0.1:10250", Handler: mux, ReadHeaderTimeout: time.Minute}
	h.running.Go(func() { h.report(ctx, logs.ListenAndServeTLS(h.dir+"/api.crt", h.dir+"/api.key")) })
	h.running.Go(func() {
		pods := map[string]context.CancelFunc{}
		for pause(ctx, time.Second/2) {
			h.report(ctx, h.syncPods(ctx, pods))
			h.report(ctx, h.syncNames(ctx))
		}
	})
	return func() {
		cancel()
		must(h.t, logs.Close())
		h.running.Wait()
	}
}

func (h *podHosts) report(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil {
		h.t.Log(err)
	}
}

func (h *podHosts) logFile(namespace, pod string) string {
	return h.dir + "/" + namespace + "." + pod + ".log"
}

// syncPods starts new pods and stops deleted ones. stops has every pod that was ever started, by UID.
func (h *podHosts) syncPods(ctx context.Context, stops map[string]context.CancelFunc) error {
	var list struct{ Items []*hostedPod }
	if err := callKubernetes(ctx, http.MethodGet, "/api/v1/pods", nil, &list); err != nil {
		return err
	}
	wanted := map[string]bool{}
	for _, p := range list.Items {
		uid := p.Metadata.UID
		wanted[uid] = p.Metadata.DeletionTimestamp == ""
		if stops[uid] != nil || p.Spec.NodeName == "" {
			continue
		}
		life, stop := context.WithCancel(ctx)
		stops[uid] = stop
		p.hosts, p.dir = h, h.dir+"/pods/"+uid
		p.ip = fmt.Sprintf("10.77.%d.%d", 1+len(stops)/250, len(stops)%250)
		h.running.Go(func() {
			h.report(life, p.run(life))
			<-life.Done()
			// These fail if Kubernetes has already removed the pod, as it does with a finished one.
			_ = p.setStatus(ctx, "Failed", false)
			_ = p.call(ctx, http.MethodDelete, "pods/"+p.Metadata.Name,
				jsonMap{"gracePeriodSeconds": 0, "preconditions": jsonMap{"uid": uid}}, nil)
		})
	}
	for uid, stop := range stops {
		if !wanted[uid] {
			stop()
		}
	}
	return nil
}

// syncNames writes the ready endpoints of each Service into the hosts file that all pods share.
func (h *podHosts) syncNames(ctx context.Context) error {
	var list struct {
		Items []struct {
			Metadata  objectMeta
			Endpoints []struct {
				Addresses  []string
				Hostname   string
				Conditions struct{ Ready bool }
			}
		}
	}
	if err := callKubernetes(ctx, http.MethodGet, "/apis/discovery.k8s.io/v1/endpointslices", nil, &list); err != nil {
		return err
	}
	text := []byte("127.0.0.1 localhost\n")
	for _, slice := range list.Items {
		for _, e := range slice.Endpoints {
			if !e.Conditions.Ready {
				continue
			}
			names := []string{slice.Metadata.Labels["kubernetes.io/service-name"]}
			if e.Hostname != "" {
				names = append(names, e.Hostname+"."+names[0])
			}
			for _, name := range names {
				text = fmt.Appendf(text, "%s %s.%s.svc %[2]s\n", e.Addresses[0], name, slice.Metadata.Namespace)
			}
		}
	}
	if old, err := os.ReadFile(h.dir + "/hosts"); err != nil || bytes.Equal(old, text) {
		return err
	}
	return os.WriteFile(h.dir+"/hosts", text, 0o644)
}
