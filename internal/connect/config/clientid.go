package config

import (
	"fmt"

	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
)

// login is a connection whose client id a file has chosen.
type login struct {
	key      string
	broker   *Broker
	clientID string
	of       *Connector
}

func (c *Connector) logins() (all []login) {
	if from := c.From.MQTT; from != nil && from.ClientID != "" {
		all = append(all, login{"from.mqtt.client_id", &from.Broker, from.ClientID, c})
	}
	if to := c.To.MQTT; to != nil && to.ClientID != "" {
		all = append(all, login{"to.mqtt.client_id", &to.Broker, to.ClientID, c})
	}
	return all
}

func (c *Connector) checkClientIDs(k *checker) {
	for _, l := range c.logins() {
		k.need(l.clientID == message.Line(l.clientID), "%s: give one short line of printable text", l.key)
		k.need(c.Sessions == 1, "%s needs sessions: 1, because a broker allows one connection per client id", l.key)
	}
}

// checkDistinctClientIDs refuses two connections that would take over each other's session.
func checkDistinctClientIDs(connectors []*Connector) error {
	var seen []login
	for _, c := range connectors {
		for _, l := range c.logins() {
			for _, other := range seen {
				if l.clientID == other.clientID && l.broker.Is(other.broker) {
					return fmt.Errorf("%s: %s: %s of %s is %s too, but a broker allows one connection per client id",
						c.File, l.key, other.key, other.of.Name, l.clientID)
				}
			}
			seen = append(seen, l)
		}
	}
	return nil
}
