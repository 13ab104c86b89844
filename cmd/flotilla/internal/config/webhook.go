package config

// Webhook is a receiver of events.
type Webhook struct {
	URL        URL      `key:"url" help:"URL to which the node posts each batch of events."`
	SecretFile string   `key:"secret_file" help:"File with the secrets that sign each webhook request, one per line."`
	Events     []string `key:"events" help:"Events to send: names such as node.down, or prefixes such as client. If empty, all events."`
	CA         string   `key:"ca" help:"PEM file with the CA certificates that verify the webhook's HTTPS server."`
}
