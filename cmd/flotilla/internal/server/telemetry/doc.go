// Package telemetry records OpenTelemetry spans of sampled messages, and exports them with OTLP over HTTP. It
// implements session.SpanRecorder. DESIGN.md explains how the nodes agree on a trace without changing the
// message, and what bounds the cost.
//
// It is the only package that imports the OpenTelemetry SDK, which links gRPC. Only the server process imports
// it, so programs that embed a node do not link the SDK. It knows nothing about the cluster or the format of
// the configuration.
//
// # Goroutines and locks
//
// The SDK's BatchSpanProcessor has one goroutine, which sends one request at a time. Start starts it, and the
// function that Start returns stops it. Sampling and the limits take no lock. The SDK has a lock in each span.
package telemetry
