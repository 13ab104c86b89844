package wire

// The requests that replicate the audit log. Their bodies are JSON. An older node rejects them as unknown.
const (
	AskAuditStore byte = 230 // an entry: responds when the node has fsynced it
	AskAuditPull  byte = 231 // a position in the node's copy: the entries that it has received since then
)
