// Package install tests what Flotilla ships: the deb and rpm packages with their systemd unit, the Dockerfile, the
// compose file, the Kubernetes manifest and the Helm chart.
//
// The tests need neither a container engine nor a Kubernetes cluster. They run each container's command, with its
// environment and its mounted files, as a process on loopback; container_test.go describes what is substituted.
//
// TestKubernetes, which only make kubernetes-test runs, starts a real control plane in namespaces of its own.
package install
