package service

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// adminTimeout bounds the reading of a request and the writing of its response.
const adminTimeout = 10 * time.Second

// serveAdmin opens the admin address. The routes that only read need no login.
func (s *Service) serveAdmin() (addr string, stop func(), err error) {
	if s.addr == "none" {
		return s.addr, func() {}, nil
	}
	listener, err := net.Listen("tcp", s.addr)
	if err != nil {
		return "", nil, fmt.Errorf("%w: a second instance needs its own --admin-addr and --instance", err)
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(prometheus.CollectorFunc(s.collect), collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	routes := http.NewServeMux()
	routes.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	routes.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	routes.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		status := s.status()
		if !status.Ready() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		for _, r := range status.Connectors {
			fmt.Fprintln(w, r.Name, r.State)
		}
	})
	routes.HandleFunc("GET /status", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(s.status()) // it fails only if the client has gone
	})
	routes.HandleFunc("POST /skip/{name}", s.serveSkip)
	server := &http.Server{Handler: routes, ReadTimeout: adminTimeout, WriteTimeout: adminTimeout}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(listener) }) // it ends with Close
	return listener.Addr().String(), func() {
		_ = server.Close()
		serving.Wait()
	}, nil
}
