package command

import "testing"

func TestOrderSurvivesTheEncoding(t *testing.T) {
	m := Message{Topic: []byte("a"), Order: NewOrder(300, 2)}
	b := m.Append(nil)
	if got, err := DecodeMessage(b); err != nil || got.Order != m.Order || len(b) != m.Size() {
		t.Errorf("decoded %d from %d bytes (%v), want %d from %d", got.Order, len(b), err, m.Order, m.Size())
	}
}

func TestOrderRisesAcrossConnections_I4(t *testing.T) {
	for _, epoch := range []uint64{1, 1<<31 - 1, 1<<32 - 1, 1 << 40} {
		orders := []Order{NewOrder(epoch, 0), NewOrder(epoch, 1), WillOrder(epoch), NewOrder(epoch+1, 0), NewOrder(epoch+1000, 0)}
		orders = append(orders, NewOrder(epoch+1<<32, 0))
		for i, a := range orders {
			for j, b := range orders {
				if a.After(b) != (i > j) {
					t.Errorf("epoch %d: After is %t for the messages %d and %d", epoch, a.After(b), i, j)
				}
			}
		}
	}
}
