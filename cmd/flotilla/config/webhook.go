package config

// Webhook is a receiver of events.
type Webhook struct {
	URL        URL      `key:"url" help:"URL that takes a POST for each batch of events"`
	SecretFile string   `key:"secret_file" help:"file with the secrets that sign each request, one a line"`
	Events     []string `key:"events" help:"names such as node.down, or kinds such as client; none means all"`
	CA         string   `key:"ca" help:"certificates that sign that of the URL, PEM"`
}
