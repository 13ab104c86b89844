package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"syscall"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
)

const (
	// awaitEvery is how often an address that is not there is tried again.
	awaitEvery = 500 * time.Millisecond
	// awaitTaken is how long a port may be taken: by the process before this one, which still stops.
	awaitTaken = 10 * time.Second
)

// awaitAddrs waits until this machine has all addresses that the node is to listen on. When a machine boots,
// the network may come later: DHCP, a tunnel, a floating address. Only a node with a supervisor waits;
// whoever types a command hears at once what is wrong. Any other error is left to those who open the ports.
func awaitAddrs(ctx context.Context, c *config.Config, sup *supervisor) error {
	if !sup.there() {
		return nil
	}
	began := time.Now()
	for last := ""; ; {
		why := missingAddr(c, time.Since(began) < awaitTaken)
		if why == "" {
			return nil
		}
		if why != last {
			last = why
			sup.lg.Warn("waiting for a listen address to become available", zap.String("event", "listener.waits"), zap.String("reason", why))
			sup.say("STATUS=waiting for a listen address: " + why)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(awaitEvery):
		}
	}
}

// missingAddr names the first address that may come by itself, with the reason why it cannot be used now.
func missingAddr(c *config.Config, taken bool) string {
	type listener struct {
		key  string
		addr config.Addr
		udp  bool
	}
	all := []listener{{"cluster_addr", c.ClusterAddr, false}, {"admin_addr", c.AdminAddr, false}}
	if slices.Contains(c.Role, "gateway") {
		all = append(all, listener{"mqtt_addr", c.MQTTAddr, false}, listener{"mqtts_addr", c.MQTTSAddr, false})
		for i := range c.Listeners {
			all = append(all, listener{fmt.Sprintf("listeners[%d].addr", i), c.Listeners[i].Addr, c.Listeners[i].UDP()})
		}
	}
	for _, l := range all {
		if !l.addr.On() {
			continue
		}
		port, err := bind(l.addr.String(), l.udp)
		if err == nil {
			_ = port.Close()
			continue
		}
		var name *net.DNSError
		if errors.Is(err, syscall.EADDRNOTAVAIL) || errors.As(err, &name) || taken && errors.Is(err, syscall.EADDRINUSE) {
			return l.key + ": " + err.Error()
		}
	}
	return ""
}

func bind(addr string, udp bool) (io.Closer, error) {
	if udp {
		return net.ListenPacket("udp", addr)
	}
	return net.Listen("tcp", addr)
}
