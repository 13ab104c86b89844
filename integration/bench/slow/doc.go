// Command slow gives benchmarks the disks and networks of a production cluster on one machine. It needs
// Linux 5.19 or later, and no privileges.
//
//	slow disk DELAY COUNTER PROGRAM [ARG...]
//
// runs PROGRAM under the same process id, and delays each fsync and fdatasync of PROGRAM and its children by
// DELAY. Delays overlap, as on a network volume. The file COUNTER holds the number of these calls so far.
// Writes to a file that was opened with O_SYNC or O_DSYNC are not delayed; the first such open prints a warning.
//
//	slow link DELAY LISTEN TARGET
//
// forwards TCP connections from LISTEN to TARGET, and delays each direction by DELAY.
//
//	slow probe DIR
//
// prints the median time in milliseconds of a small append and its fsync in DIR. Run it under "slow disk".
//
// # What it must not know
//
// Any broker. It works with every program, also with a static binary.
//
// # Goroutines
//
// "slow disk" leaves a supervisor process with one loop, which exits after PROGRAM and its children. "slow link"
// has a reader and a writer for each direction of a connection. There are no locks.
package main
