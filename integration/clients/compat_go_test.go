package clients

import (
	"fmt"
	"net/url"
	"testing"

	"github.com/eclipse/paho.golang/autopaho"
	"github.com/eclipse/paho.golang/paho"
	paho3 "github.com/eclipse/paho.mqtt.golang"
)

func startPahoGo(t *testing.T, runs []*compatRun) string {
	for _, r := range runs {
		lines := r.receiveLines()
		c := paho3.NewClient(paho3.NewClientOptions().AddBroker("tcp://127.0.0.1:" + r.link.port).
			SetClientID(r.id).SetProtocolVersion(r.level()).SetCleanSession(false).
			SetDefaultPublishHandler(func(_ paho3.Client, m paho3.Message) { fmt.Fprintf(lines, "%s\n", m.Payload()) }).
			SetOnConnectHandler(func(c paho3.Client) { c.Subscribe(r.id+"/in/#", r.qos, nil) }))
		if token := c.Connect(); token.Wait() && token.Error() != nil {
			t.Fatal(token.Error())
		}
		t.Cleanup(func() { c.Disconnect(0) })
		r.publish = func(p string) error { return c.Publish(r.id+"/out", r.qos, false, p).Error() }
	}
	return versionAfter(t, "paho.mqtt.golang v", readText(t, "../../go.mod"))
}

func startAutopaho(t *testing.T, runs []*compatRun) string {
	ctx := t.Context()
	for _, r := range runs {
		lines := r.receiveLines()
		c, err := autopaho.NewConnection(ctx, autopaho.ClientConfig{
			ServerUrls: []*url.URL{{Scheme: "mqtt", Host: "127.0.0.1:" + r.link.port}}, SessionExpiryInterval: 3600,
			OnConnectionUp: func(c *autopaho.ConnectionManager, _ *paho.Connack) {
				// If this fails, no marker arrives.
				_, _ = c.Subscribe(ctx, &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: r.id + "/in/#", QoS: r.qos}}})
			},
			ClientConfig: paho.ClientConfig{
				ClientID: r.id,
				OnPublishReceived: []func(paho.PublishReceived) (bool, error){func(m paho.PublishReceived) (bool, error) {
					fmt.Fprintf(lines, "%s\n", m.Packet.Payload)
					return true, nil
				}},
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { <-c.Done() })
		r.publish = func(p string) error {
			return c.PublishViaQueue(ctx, &autopaho.QueuePublish{Publish: &paho.Publish{Topic: r.id + "/out", QoS: r.qos, Payload: []byte(p)}})
		}
	}
	return versionAfter(t, "paho.golang v", readText(t, "../../go.mod"))
}
