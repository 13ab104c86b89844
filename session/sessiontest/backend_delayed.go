package sessiontest

import (
	"context"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// CheckDelay implements session.Publisher.
func (n *Node) CheckDelay(topic []byte) error {
	seconds, _, _ := router.SplitDelayed(topic)
	if most := n.cl.currentFaults().MaxDelayS; most != 0 && seconds > most {
		return fmt.Errorf("the delay is %d seconds, but at most %d are allowed", seconds, most)
	}
	return nil
}

// PrepareDelayed implements session.Publisher.
func (n *Node) PrepareDelayed(ctx context.Context, _ string) error { return n.ready(ctx) }

// delay routes a message to its real topic when it is due.
func (cl *Cluster) delay(tenant string, m *command.Message) {
	due := clone(m)
	seconds, topic, err := router.SplitDelayed(due.Topic)
	check(err == nil, "delayed publish: %v", err)
	due.Topic = topic
	cl.mu.Lock()
	defer cl.mu.Unlock()
	if !cl.closed {
		cl.delayed = append(cl.delayed, time.AfterFunc(time.Duration(seconds)*time.Second, func() { cl.route(tenant, &due) }))
	}
}
