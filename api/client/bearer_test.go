package client_test

import (
	"context"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/client"
)

func TestBearerTokenGoesToNoLearnedAddress(t *testing.T) {
	c, err := client.New(client.Options{Bearer: func(context.Context) (string, error) { return "token", nil }})
	if err != nil {
		t.Fatal(err)
	}
	if got := c.Also("other.test:8080").Endpoints(); len(got) != 1 {
		t.Errorf("got the endpoints %v, want only the first", got)
	}
}
