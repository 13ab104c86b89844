package backupschedule

import (
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/cluster"
)

// maxAge is the age that the newest backup reaches if the next one takes as long as it may.
func (s *scheduler) maxAge() time.Duration { return s.cfg.Interval + s.cfg.Timeout }

// report is what this node tells the other schedulers and the cluster's status.
func (s *scheduler) report() cluster.BackupReport {
	available, now := s.src.available(), time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	r := cluster.BackupReport{Target: s.cfg.Target, Last: s.last, LastBytes: s.lastBytes, Busy: now.Before(s.busyUntil)}
	r.Encrypts = s.cfg.encrypts()
	// A node that hangs in an attempt past its timeout must not keep the others waiting.
	stuck := s.working && !r.Busy
	r.Candidate = available && !stuck && !s.yields && s.dueLocked(now) && now.Sub(s.failedAt) >= s.delay
	if s.failure != nil {
		r.Warnings = append(r.Warnings, fmt.Sprintf("node %s: scheduled backup failed at %s: %v",
			s.nodeID, s.failedAt.UTC().Format(time.RFC3339), s.failure))
	}
	if !s.last.IsZero() && now.Sub(s.last) > s.maxAge() {
		r.Warnings = append(r.Warnings, fmt.Sprintf("the backup to %s is overdue: the newest one is from %s",
			s.cfg.Target, s.last.UTC().Format(time.RFC3339)))
	}
	return r
}

func (s *scheduler) register(reg prometheus.Registerer) {
	labels := prometheus.Labels{"target": s.cfg.Target}
	locked := func(read func() float64) func() float64 {
		return func() float64 {
			s.mu.Lock()
			defer s.mu.Unlock()
			return read()
		}
	}
	reg.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "flotilla_backup_last_success_timestamp_seconds", ConstLabels: labels,
			Help: "When the newest scheduled backup began, whichever node took it. 0 if this node knows of none.",
		}, locked(func() float64 { return float64(max(s.last.Unix(), 0)) })),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "flotilla_backup_last_size_bytes", ConstLabels: labels,
			Help: "Size of the newest scheduled backup.",
		}, locked(func() float64 { return float64(s.lastBytes) })),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "flotilla_backup_max_age_seconds", ConstLabels: labels,
			Help: "Age above which the newest scheduled backup is overdue: backup.interval plus backup.timeout.",
		}, s.maxAge().Seconds),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "flotilla_backup_failures_total", ConstLabels: labels,
			Help: "Failed attempts of this node to list the target, write a scheduled backup or delete old backups.",
		}, locked(func() float64 { return float64(s.failures) })),
	)
}
