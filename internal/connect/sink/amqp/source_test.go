package amqp

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
)

func TestExpirationCountsFromTheDelivery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		now, oldID := time.Now(), message.FixedID(time.Unix(1, 0), "", 0)
		for text, want := range map[string]time.Time{
			"": {}, "soon": {}, "-1": {}, "0": now, "2500": now.Add(2500 * time.Millisecond),
			"9223372036854775807": now.Add(math.MaxUint32 * time.Second),
		} {
			m := messageOf("q", &amqp091.Delivery{Expiration: text, MessageId: oldID})
			if !m.Expires.Equal(want) {
				t.Errorf("%q expires at %v, want %v", text, m.Expires, want)
			}
		}
	})
}
