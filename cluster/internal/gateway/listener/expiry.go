package listener

import "time"

// CertificateExpiries returns when the certificate of each listener expires, by name. The time is zero for a listener
// without certificate files.
func (ps *Ports) CertificateExpiries() map[string]time.Time {
	all := map[string]time.Time{}
	for i, port := range ps.ports {
		if port != nil {
			all[ps.networks[i].name] = port.CertificateExpiry()
		}
	}
	return all
}
