package mosquittoconf

import "strings"

// scope is what a directive applies to.
type scope int

const (
	ofBroker scope = iota + 1
	ofListener
	ofSecurity // the listener with per_listener_settings, and otherwise the broker
	ofBridge
	ofPlugin
)

// syntax is how Mosquitto reads a value. Only text extends to the end of the line, including any # in it.
type syntax int

const (
	asText syntax = iota + 1
	asWord
	asBool
	asNumber
	asPeriod
)

// definition describes directives. Its outcome and note apply unless the conversion reports something else.
type definition struct {
	names   string
	scope   scope
	syntax  syntax
	outcome Outcome
	note    string
}

const (
	noteDurable = "everything is on disk before it is acknowledged"
	noteLog     = "a node logs to standard error, in the format that log_format selects"
	noteTLS     = "the listener has no TLS, or does not request client certificates"
	noteAutoID  = "generated client IDs have a fixed prefix"

	bridgeNames = `address addresses bridge_alpn bridge_attempt_unsubscribe bridge_bind_address bridge_cafile
		bridge_capath bridge_certfile bridge_ciphers bridge_ciphers_tls1.3 bridge_identity bridge_insecure
		bridge_keyfile bridge_max_packet_size bridge_max_topic_alias bridge_outgoing_retain bridge_protocol_version
		bridge_psk bridge_receive_maximum bridge_reload_type bridge_require_ocsp bridge_session_expiry_interval
		bridge_tcp_keepalive bridge_tcp_user_timeout bridge_tls_use_os_certs bridge_tls_version cleansession clientid
		idle_timeout keepalive_interval local_cleansession local_clientid local_password local_username
		notification_topic notifications notifications_local_only password remote_clientid remote_password
		remote_username restart_timeout round_robin start_type threshold topic try_private username`

	// newIn21 are the directives that earlier versions refuse.
	newIn21 = `accept_protocol_versions bridge_ciphers bridge_ciphers_tls1.3 bridge_max_topic_alias
		bridge_receive_maximum bridge_reload_type bridge_session_expiry_interval bridge_tcp_keepalive
		bridge_tcp_user_timeout bridge_tls_use_os_certs disable_client_cert_date_checks enable_control_api
		enable_proxy_protocol global_max_clients global_max_connections global_plugin listener_allow_anonymous
		listener_auto_id_prefix max_topic_alias_broker packet_buffer_size plugin_load plugin_use
		proxy_protocol_v2_require_tls websockets_origin`
)

// definitions returns all directives by name. A boolean that is false never lacks an equivalent.
func definitions() map[string]definition {
	all := map[string]definition{}
	for _, d := range []definition{
		{"include_dir listener clientid_prefixes global_plugin plugin_load", ofBroker, asText, NoEffect, ""},
		{"per_listener_settings", ofBroker, asBool, Carried, ""},
		{"queue_qos0_messages retain_available", ofBroker, asBool, NoEffect, ""},
		{"max_inflight_messages max_keepalive max_packet_size message_size_limit max_queued_messages max_queued_bytes " +
			"global_max_connections global_max_clients max_inflight_bytes memory_limit sys_interval", ofBroker, asNumber, NoEffect, "it sets no limit, or another one is lower"},
		{"persistent_client_expiration", ofBroker, asPeriod, NoEffect, ""},
		{"persistence autosave_on_changes", ofBroker, asBool, NoEffect, noteDurable},
		{"autosave_interval", ofBroker, asWord, NoEffect, noteDurable},
		{"persistence_file persistence_location", ofBroker, asText, NoEffect, "a node stores its data in data_dir"},
		{"retain_expiry_interval", ofBroker, asWord, NoEffect, "expired messages are always removed"},
		{"log_dest log_facility log_timestamp log_timestamp_format connection_messages websockets_log_level", ofBroker, asText, NoEffect, noteLog},
		{"log_type", ofBroker, asWord, NoEffect, "log_level selects what a node logs"},
		{"user pid_file", ofBroker, asText, NoEffect, "the service manager selects the user and tracks the process"},
		{"set_tcp_nodelay", ofBroker, asBool, NoEffect, "TCP_NODELAY is always on"},
		{"websockets_headers_size packet_buffer_size", ofBroker, asWord, NoEffect, "a node sizes its own buffers"},
		{"retry_interval store_clean_interval ffdc_output max_log_entries trace_level trace_output", ofBroker, asText, NoEffect, "Mosquitto does not use it either"},
		{"allow_duplicate_messages", ofBroker, asBool, NoEquivalent, "overlapping subscriptions get one copy of a message"},
		{"check_retain_source", ofBroker, asBool, NoEquivalent, "a retained message stays when its publisher loses the permission"},
		{"upgrade_outgoing_qos", ofBroker, asBool, NoEquivalent, "a message is never delivered above the QoS of its publisher"},
		{"enable_control_api", ofBroker, asBool, NoEquivalent, "use the admin API instead of $CONTROL"},

		{"password_file acl_file plugin", ofSecurity, asText, NoEffect, "no converted listener uses it"},
		{"allow_anonymous", ofSecurity, asBool, NoEffect, "no converted listener uses it"},
		{"allow_zero_length_clientid", ofSecurity, asBool, NoEffect, "an empty client ID is always allowed"},
		{"auto_id_prefix", ofSecurity, asText, NoEquivalent, noteAutoID},
		{"psk_file", ofSecurity, asText, NoEquivalent, "pre-shared keys over TCP need a proxy: see docs/psk.md"},

		{"port", ofListener, asNumber, Carried, ""},
		{"bind_address bind_interface accept_protocol_versions", ofListener, asText, Carried, ""},
		{"protocol socket_domain", ofListener, asWord, Carried, ""},
		{"mount_point plugin_use psk_hint websockets_origin", ofListener, asText, NoEffect, ""},
		{"max_connections max_qos max_topic_alias enable_proxy_protocol", ofListener, asNumber, NoEffect, ""},
		{"listener_allow_anonymous use_username_as_clientid proxy_protocol_v2_require_tls", ofListener, asBool, NoEffect, ""},
		{"cafile capath certfile keyfile crlfile ciphers ciphers_tls1.3 tls_version", ofListener, asText, NoEffect, noteTLS},
		{"require_certificate use_identity_as_username use_subject_as_username", ofListener, asBool, NoEffect, noteTLS},
		{"tls_engine tls_engine_kpass_sha1 tls_keyform", ofListener, asText, NoEffect, "Flotilla does not use OpenSSL"},
		{"dhparamfile", ofListener, asText, NoEquivalent, "clients need ECDHE, because DHE is not supported"},
		{"disable_client_cert_date_checks", ofListener, asBool, NoEquivalent, "expired client certificates are refused"},
		{"http_dir", ofListener, asText, NoEquivalent, "serve the files with a web server"},
		{"listener_auto_id_prefix", ofListener, asText, NoEquivalent, noteAutoID},
		{"max_topic_alias_broker", ofListener, asNumber, NoEffect, "a client sets its own Topic Alias Maximum"},

		{"connection", ofBridge, asWord, NoEquivalent, "nodes open no bridges, but a connector does: see docs/connect-bridges.md"},
		{bridgeNames, ofBridge, asText, NoEquivalent, "an option of a bridge"},
		{"plugin_opt_ auth_plugin_deny_special_chars", ofPlugin, asText, NoEffect, "an option of a plugin"},
	} {
		for name := range strings.FieldsSeq(d.names) {
			all[name] = d
		}
	}
	return all
}

// canonical returns the current name of a directive that has two.
func canonical(name string) string {
	switch name {
	case "auth_plugin":
		return "plugin"
	case "maximum_qos":
		return "max_qos"
	case "retained_persistence":
		return "persistence"
	}
	if option, ok := strings.CutPrefix(name, "auth_opt_"); ok {
		return "plugin_opt_" + option
	}
	return name
}
