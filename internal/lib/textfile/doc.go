// Package textfile reads text files in the encodings that editors, shells and spreadsheets produce on any
// operating system.
//
//	text, err := textfile.Read(path, 1<<20)
//
// Read returns UTF-8 with \n line endings and without byte order marks. It decodes UTF-16 with a byte order
// mark, which some Windows shells write, and returns a descriptive error for anything that is not text. The
// caller sets a size limit, and the file may be a pipe.
//
// Other functions handle particular kinds of content:
//
//   - [Lines] is for files with one entry per line. It trims spaces, including no-break spaces, from both
//     ends.
//   - [Word] is for a single value without spaces, such as a token or a key.
//   - [Secret] is for a password, which may begin or end with a space and need not be text.
//   - [YAML] is for YAML. It treats no-break spaces in indentation and around values as ordinary spaces.
//   - Package pemfile reads certificates and keys in PEM format.
//
// # Out of scope
//
// The package does not interpret the content. It imports no other Flotilla package, and has no goroutines.
package textfile
