package auth

// Import is [ImportWith] with no other option than the scheme.
func Import(text []byte, scheme EMQXScheme) (*Imported, error) {
	return ImportWith(text, ImportOptions{Scheme: scheme})
}
