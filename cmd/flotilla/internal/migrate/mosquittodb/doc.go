// Package mosquittodb reads the file in which Mosquitto 1.6 to 2.1 saves its sessions and retained messages, and
// sends its content to the admin API. It keeps an index in memory, and reads each message again when it is needed. It
// knows nothing of flags or terminals, starts no goroutines and has no locks.
//
// The file begins with 15 fixed bytes, 4 unused ones and the format number. Records follow, each with a type and a
// length of 4 bytes. There is neither a checksum nor an end marker. A record is a C structure, followed by the strings
// whose lengths it gives. Fields of 8 bytes have the writer's byte order, and the others are big endian.
//
//	1 header        last ID 8, saved at shutdown 1, size of an ID 1, padding
//	2 message       ID 8, expiry time 8, payload length 4, packet ID 2, lengths of client ID, user and topic 2 each,
//	                port 2, QoS 1, retain 1; the three strings, the payload, optional properties
//	3 queue entry   message ID 8, packet ID 2, client ID length 2, QoS 1, state 1, retain and DUP 1, direction 1;
//	                the client ID, optional properties
//	4 retained      message ID 8
//	5 subscription  identifier 4, lengths of client ID and filter 2 each, QoS 1, options 1, padding 2; the two strings
//	6 session       expiry time 8, interval 4, last packet ID 2, client ID length 2, and from format 6: port 2, user
//	                length 2, padding 0 or 4; the two strings
//
// All messages come first, and then each session with its queue. Subscriptions and retained records come last.
package mosquittodb
