// Package connect tests flotilla-connect against real targets: PostgreSQL, MariaDB, ClickHouse, MongoDB,
// InfluxDB, RabbitMQ, mosquitto and another Flotilla cluster. It uses kfake in place of Kafka.
//
// These environment variables configure the tests:
//
//	FLOTILLA_CONNECT_SECONDS  duration of the fault run, which injects a fault per target every nine seconds
//	FLOTILLA_CONNECT_RATE     messages per second in the fault run
//	FLOTILLA_CONNECT_TARGETS  comma-separated subset of targets for the fault run and the benchmark
//	FLOTILLA_CONNECT_BENCH    runs the benchmark, with this many seconds of messages at each target's goal rate
//	FLOTILLA_CONNECT_SESSIONS number of sessions per connector in the benchmark
//	FLOTILLA_CONNECT_BIN      path of a prebuilt flotilla-connect
//
// FLOTILLA_CONNECT_PLANTED_BIN is the path of one that was built with the tag planted. Both paths must be absolute.
package connect
