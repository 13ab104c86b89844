package amqp

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
)

const (
	// replyWait limits the login at one node, and each request of a source.
	replyWait = 10 * time.Second
	closeWait = 2 * time.Second
	heartbeat = 10 * time.Second
	// maxFrameBytes is RabbitMQ's default. The broker may negotiate less.
	maxFrameBytes = 128 << 10
)

// conn is a connection with one channel.
type conn struct {
	socket  net.Conn
	client  *amqp091.Connection
	channel *amqp091.Channel
	closed  chan *amqp091.Error
	// blocking is the broker's last notice of a memory or disk alarm.
	blocking atomic.Pointer[amqp091.Blocking]
	watching sync.WaitGroup
}

// dial tries the nodes in random order.
func dial(ctx context.Context, keys *config.AMQP) (_ *conn, failures error) {
	for _, i := range rand.Perm(len(keys.URLs)) {
		c, err := dialNode(ctx, keys, keys.URLs[i])
		if err == nil {
			return c, nil
		}
		failures = errors.Join(failures, err)
	}
	return nil, failures
}

func dialNode(ctx context.Context, keys *config.AMQP, url string) (_ *conn, err error) {
	ctx, cancel := context.WithTimeout(ctx, replyWait)
	defer cancel()
	c, release := &conn{}, func() bool { return true }
	uri, err := amqp091.ParseURI(url)
	if err == nil {
		c.socket, err = new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(uri.Host, strconv.Itoa(uri.Port)))
	}
	if err == nil {
		release = c.limit(ctx)
		err = c.logIn(ctx, keys, &uri)
	}
	if err == nil {
		err = c.openChannel()
	}
	if ctx.Err() != nil || err == nil && !release() {
		err = ctx.Err() // the library takes a closed socket for a wrong password
	}
	if err != nil {
		return nil, classify(fmt.Errorf("%s: %w", url, err)) // cancel closes the socket
	}
	notices := c.client.NotifyBlocked(make(chan amqp091.Blocking, 1))
	c.watching.Go(func() {
		for notice := range notices {
			c.blocking.Store(&notice)
		}
	})
	return c, nil
}

// logIn does not use the library's dialer, which would put TLS between the screen and the frames.
func (c *conn) logIn(ctx context.Context, keys *config.AMQP, uri *amqp091.URI) (err error) {
	socket := c.socket
	if uri.Scheme == "amqps" {
		settings := cmp.Or(keys.TLSConfig.Clone(), &tls.Config{})
		settings.ServerName = cmp.Or(settings.ServerName, uri.Host)
		secure := tls.Client(socket, settings)
		if err := secure.HandshakeContext(ctx); err != nil {
			return err
		}
		socket = secure
	}
	var login amqp091.Authentication = &amqp091.ExternalAuth{}
	if keys.Username != "" {
		login = &amqp091.PlainAuth{Username: keys.Username, Password: string(keys.Password)}
	}
	screened := newScreen(socket)
	c.client, err = amqp091.Open(screened, amqp091.Config{
		SASL: []amqp091.Authentication{login}, Vhost: uri.Vhost, Locale: "en_US", Heartbeat: heartbeat,
		FrameSize: maxFrameBytes, Properties: amqp091.Table{"connection_name": "flotilla-connect"},
	})
	if err == nil {
		screened.frameBytes.Store(int64(c.client.Config.FrameSize))
	}
	return err
}

// openChannel also replaces a channel that the broker has closed to report an error.
func (c *conn) openChannel() error {
	channel, err := c.client.Channel()
	if err == nil {
		c.channel, c.closed = channel, channel.NotifyClose(make(chan *amqp091.Error, 1))
	}
	return err
}

func (c *conn) isRabbitMQ() bool { return c.client.Properties["product"] == "RabbitMQ" }

// limit closes the socket when ctx ends, unless release is called first. Nothing else interrupts the library.
func (c *conn) limit(ctx context.Context) (release func() bool) {
	return context.AfterFunc(ctx, func() { _ = c.socket.Close() })
}

// cause replaces an error with the reason why the channel was closed, if there is one.
func (c *conn) cause(ctx context.Context, err error) error {
	if notice := c.blocking.Load(); notice != nil && notice.Active {
		return fmt.Errorf("the broker blocks publishers: %s", notice.Reason)
	}
	if ctx.Err() == nil && c.channel.IsClosed() {
		select {
		case reason := <-c.closed:
			if reason != nil {
				return reason
			}
		case <-ctx.Done():
		}
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

func (c *conn) close() {
	ctx, cancel := context.WithTimeout(context.Background(), closeWait)
	c.limit(ctx)
	// Closing the channel first lets the broker process the last acknowledgements. If it fails, they are redelivered.
	_ = c.channel.Close()
	_ = c.client.Close()
	cancel()
	c.watching.Wait()
}
