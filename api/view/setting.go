package view

// Setting is a cluster setting. Key is its path below settings in a configuration file.
type Setting struct {
	Key     string   `json:"key"`
	Value   string   `json:"value"`
	Kind    string   `json:"kind" doc:"number, size, time, bool, word or list"`
	Words   []string `json:"words,omitempty" doc:"The allowed values if kind is word."`
	Changes string   `json:"changes" doc:"When a change takes effect: live, new_connections, or never."`
	Help    string   `json:"help"`
}

// ChangedSettings are the settings that a request changed, or with dry_run would.
type ChangedSettings struct {
	DryRun bool      `json:"dry_run"`
	Items  []Setting `json:"items" nullable:"false"`
}

// Logger is the level of a logger on a node.
type Logger struct {
	Node  string `json:"node"`
	Name  string `json:"name" doc:"Empty for the root level, which applies to all loggers without their own."`
	Level string `json:"level" doc:"debug, info, warn or error"`
}

// LoggerLevel asks for a level.
type LoggerLevel struct {
	Level string `json:"level" doc:"debug, info, warn or error. Empty restores the level that the node started with."`
}

// Listener is a client port of a node.
type Listener struct {
	Node        string `json:"node"`
	Name        string `json:"name"`
	Addr        string `json:"addr"`
	Protocol    string `json:"protocol,omitempty" doc:"tcp, quic, mqtt-sn or kafka. Nodes of earlier releases omit it, and have only tcp."`
	TLS         bool   `json:"tls" doc:"The listener uses TLS, or DTLS with certificates or pre-shared keys."`
	WebSocket   string `json:"websocket" doc:"Path of MQTT over WebSocket. Empty for QUIC, MQTT-SN and Kafka."`
	Proxy       string `json:"proxy_protocol" doc:"off, v1, v2 or any"`
	Accepting   bool   `json:"accepting" doc:"The listener currently accepts connections."`
	Paused      bool   `json:"paused" doc:"An operator has paused the listener."`
	Connections int    `json:"connections" doc:"Connections with a session."`
	Advertise   string `json:"advertise,omitempty" doc:"The address that other nodes give to clients when they redirect them here. For Kafka, the broker address that consumers are told."`
}

// RemovedSetting returns the message for a setting that only earlier versions have, and "" for any other name.
func RemovedSetting(name string) string {
	if name != "inbox.qos0_retained" {
		return ""
	}
	return "the setting " + name + " was removed, because retained QoS 0 messages no longer count against the limits of a session queue: " +
		"delete it from your files and scripts"
}
