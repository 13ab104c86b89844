// Package mysql stores a batch in MySQL or MariaDB, with one transaction for each table.
//
// Even in strict mode the server rounds numbers and times without an error, so column.go checks each value
// against the type of its column. INSERT IGNORE and ON DUPLICATE KEY UPDATE cannot be limited to one key, so
// write.go looks up the message's own key after a conflict.
//
// It must not know sources or retries. It has no goroutines and no locks.
package mysql
