// Package clients tests that third-party MQTT clients work with the broker, unmodified and with their default
// settings. It covers mosquitto and its bridge, Paho for Go and Python, autopaho and MQTT.js.
//
// TestCompatibility produces the table in docs/compatibility.md, which also has Node-RED and libraries for C and
// Java.
package clients
