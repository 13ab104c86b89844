// Package pemfile reads certificates and private keys from PEM files, and tolerates common formatting
// mistakes.
//
//	pool, err := pemfile.ReadPool("ca.pem")
//	pair, err := pemfile.ReadPair("chain.pem", "chain.key")
//
// It either parses every block of a file or returns an error with the line and the cause. A decoder that
// skips invalid blocks would trust fewer CAs than the file lists, or serve an incomplete chain. Files that
// were concatenated without a newline are split, byte order marks and spaces are ignored, and a chain may be
// in any order. DER certificates are accepted too.
//
// # Out of scope
//
// The package does not check whether a certificate is currently valid, or what it may be used for. It has no
// goroutines.
package pemfile
