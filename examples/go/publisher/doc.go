// Publisher publishes each line of the standard input, and prints it once the cluster has committed it.
//
//	publisher TOPIC HOST:PORT...
package main
