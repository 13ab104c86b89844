package dead

import (
	"context"
	"fmt"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/link"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Probe verifies that the cluster lets a connector publish and read dead letters. It leaves their session alone.
func Probe(ctx context.Context, connector *config.Connector) error {
	cluster := &connector.Main.Cluster
	c, err := link.Visit(ctx, cluster, connector.Group(), mqttc.Options{})
	if err != nil {
		return err
	}
	defer link.Leave(c, mqtt.Success)
	// The filter must match no real letter: Keep takes any subscriber for the session that stores them.
	_, err = link.Subscribe(ctx, c, mqtt.SubscribeFilter{Filter: connector.DeadTopic() + "/$check/#", QoS: 1})
	if err == nil {
		err = link.ProbePublish(ctx, c, connector.Name, connector.DeadTopic()+"/-")
	}
	if sink.IsRefusal(err) {
		return fmt.Errorf("%w (the connector must publish and subscribe to %s/#)", err, connector.DeadTopic())
	}
	return err
}
