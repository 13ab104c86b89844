// Command sarama runs one job of integration/kafka with Sarama. It is a module of its own, so that programs that import
// Flotilla do not depend on Sarama.
package main
