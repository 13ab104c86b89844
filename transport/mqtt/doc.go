// Package mqtt encodes and decodes MQTT 3.1, 3.1.1 and 5.0 packets, for both servers and clients.
//
// It defines the packets, their properties and valid reason codes, the rules for UTF-8 strings and integers,
// the limits on what a peer may send, and the classification of protocol violations ([Error]). It checks only
// the syntax of topics, and must not depend on sessions, sockets, clocks or loggers. A [Reader] reads from an
// io.Reader, and encoders append to a byte slice.
//
// A server reads packets and responds like this:
//
//	r := mqtt.NewReader(conn, limits)       // limits: one mqtt.DefaultLimits() per server
//	for {
//		p, err := r.Next()
//		if err != nil {
//			var e *mqtt.Error
//			if errors.As(err, &e) && r.Version() == mqtt.V5 {
//				out, _ = mqtt.Append(out[:0], mqtt.V5, &mqtt.Disconnect{Code: e.Code})
//				conn.Write(out)
//			}
//			return err
//		}
//		switch p := p.(type) {
//		case *mqtt.Publish:                 // p and its slices are valid until the next call
//			handle(p.Topic, p.Payload)
//			out = mqtt.AppendAck(out, r.Version(), mqtt.TypePuback, p.PacketID, mqtt.Success)
//		case *mqtt.Pingreq:
//			out, _ = mqtt.Append(out, r.Version(), &mqtt.Pingresp{})
//		}
//		if !r.Ready() {                     // the next Next may block: flush first
//			conn.Write(out)
//			out = out[:0]
//		}
//	}
//
// A client calls [Reader.SetVersion] before the first Next.
//
// A specification tag identifies a normative statement and its version, such as "v5:MQTT-3.1.2-22" or
// "v311:MQTT-3.1.2-24". MQTT 3.1 has no numbered statements, so "v31:3.1" refers to a section. Each tag
// appears next to the code that enforces the statement, in Error.Tag, and in the name of its test.
//
// The package has no goroutines and no locks. Only one goroutine may use a Reader, but a BufferPool may be
// shared. All other functions are pure.
//
// Other modules can import this package, but its names can change in any release (docs/go.md).
package mqtt
