// Package amqp publishes to and consumes from a broker that speaks AMQP 0-9-1, such as RabbitMQ. It never
// creates exchanges, queues or bindings.
//
// It must not know retries or other targets. A feed has one goroutine, which Close joins, and a connection has
// one that ends with it. The package has no locks.
package amqp
