package view

// UserPSK is a user with its pre-shared key.
type UserPSK struct {
	Name string `json:"name"`
	PSK  string `json:"psk" doc:"The key in hexadecimal: 1 to 64 bytes."`
}

// PSKImport adds pre-shared keys to users, and creates the users that do not exist.
type PSKImport struct {
	Keys    []UserPSK `json:"keys" maxItems:"5000" nullable:"false"`
	Groups  []string  `json:"groups,omitempty" doc:"Groups for the users that the import creates."`
	Replace bool      `json:"replace,omitempty" doc:"Replace existing keys. By default, they are kept. Passwords are always kept."`
	DryRun  bool      `json:"dry_run,omitempty"`
}

// PredefinedTopic gives an MQTT-SN topic ID the same meaning for all clients of a tenant.
type PredefinedTopic struct {
	ID    int    `json:"id" minimum:"1" maximum:"65534"`
	Topic string `json:"topic" minLength:"1" doc:"A topic name of up to 1,024 bytes. One level may be ${clientid}."`
}

// ChangedTopic is the answer to a change of a predefined topic.
type ChangedTopic struct {
	Topic PredefinedTopic `json:"topic"`
	Rollout
}
