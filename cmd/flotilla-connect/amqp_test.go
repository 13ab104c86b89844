package main

import (
	"strings"
	"testing"
)

func TestDotsInRoutingKeys(t *testing.T) {
	const to = "{amqp: {url: 'amqp://mq.invalid', username: u, password_file: secret, exchange: e, "
	for _, c := range []struct{ keys, topic, want string }{
		{"", "a/b", `"a.b"`},
		{"", "a/1.2/b", `"a.1/2.b"`},
		{"replace_dots: /", "a/1.2/b", `"a.1/2.b"`},
		{"replace_dots: ''", "a/1.2/b", `"a.12.b"`},
		{"replace_dots: .", "a/1.2/b", `"a.1.2.b"`},
		{"routing_key: k", "a/1.2/b", `"k"`},
		{"routing_key: k, replace_dots: /", "a", "no effect"},
		{"replace_dots: =topic", "a", "at most 16 bytes"},
	} {
		mainFile, connector := files(t, to+c.keys+"}}")
		_, got := call(t, strings.Repeat(`{"topic": "`+c.topic+"\"}\n", 2), "test", "--config", mainFile, connector)
		if !strings.Contains(got, c.want) || strings.Contains(got, "warning:") {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
