package listener

import "net"

// dashboardOrigins returns the origins of the node's own dashboard, if a client port is on loopback. Such a
// port refuses pages of other ports, and the dashboard's MQTT client is one. Any other port gets nil,
// because it takes the pages of its own host name as long as none is named.
func dashboardOrigins(clientAddr, adminAddr string) []string {
	clientHost, _, _ := net.SplitHostPort(clientAddr) // a wrong address is refused when it is bound
	host, port, err := net.SplitHostPort(adminAddr)
	if err != nil || clientHost != "localhost" && !net.ParseIP(clientHost).IsLoopback() {
		return nil
	}
	switch ip := net.ParseIP(host); {
	case ip.IsUnspecified():
		return []string{"127.0.0.1:" + port, "localhost:" + port}
	case ip.IsLoopback():
		return []string{adminAddr, "localhost:" + port}
	}
	return []string{adminAddr}
}
