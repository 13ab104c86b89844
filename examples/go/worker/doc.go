// Worker does the jobs of a queue, one at a time. After SIGINT or SIGTERM it finishes those that it holds.
//
//	worker '$share/QUEUE/FILTER' HOST:PORT...
package main
