// Reader prints a stream from its start. With the same client ID, it continues where it stopped.
//
//	reader STREAM CLIENT_ID HOST:PORT...
package main
