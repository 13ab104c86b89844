package main

import (
	"cmp"
	"errors"
	"os"
	"regexp"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/backup/backupstore"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
)

// s3Flag is the flag for a key below backup.s3.
func s3Flag(key string) string { return "s3-" + strings.ReplaceAll(key, "_", "-") }

// s3Option reads the same variable as a node, so that the commands work unchanged in a node's container.
func s3Option(key, usage string) cli.Flag {
	return &cli.StringFlag{Name: s3Flag(key), Usage: usage, EnvVars: []string{config.EnvName("backup.s3." + key)}}
}

func s3Flags() []cli.Flag {
	return []cli.Flag{
		s3Option("endpoint", "`URL` of the S3 service (or AWS_ENDPOINT_URL)"),
		s3Option("region", "`REGION`: region of the bucket (or AWS_REGION)"),
		s3Option("addressing", "`STYLE`: style of bucket URLs: auto, path or virtual"),
		s3Option("ca", "`FILE`: CA certificates that verify the S3 service (PEM)"),
		s3Option("credentials", "`SOURCE`: source of the keys: static (default), web_identity or instance_role"),
		s3Option("access_key_id_file", "`FILE`: file that contains the access key ID (or AWS_ACCESS_KEY_ID)"),
		s3Option("secret_access_key_file", "`FILE`: file that contains the secret key (or AWS_SECRET_ACCESS_KEY)"),
		s3Option("sts_endpoint", "`URL` of the token service, for web_identity"),
	}
}

func encryptionFlags() []cli.Flag {
	return []cli.Flag{
		s3Option("sse", "`KIND`: server-side encryption to request: none (default), s3 or kms"),
		s3Option("sse_kms_key_id", "`KEY`: ID or ARN of the KMS key, for --s3-sse kms"),
		&cli.StringSliceFlag{Name: "recipient", Usage: "`KEY`: encrypt to this age public key; may be repeated"},
		&cli.StringSliceFlag{Name: "recipients-file", Usage: "`FILE`: encrypt to the age public keys in this file; may be repeated"},
	}
}

func identityFlag() cli.Flag {
	return &cli.StringSliceFlag{Name: "identity", Usage: "`FILE`: age private keys that decrypt the backup, or - for " +
		"standard input; may be repeated"}
}

// maxConfigFile is the size above which a node refuses its configuration file.
const maxConfigFile = 4 << 20

// backupDefaults is the backup section of the node that the environment configures. It has what could be read
// of an invalid configuration, which the node's own flags may complete.
type backupDefaults struct {
	config.Backup
	file    string
	invalid error
}

func (ad *admin) backupDefaults() backupDefaults {
	file := os.Getenv("FLOTILLA_CONFIG")
	r, err := config.Load(config.Input{File: file, Env: os.Environ()})
	d := backupDefaults{Backup: r.Config.Backup, file: file}
	if err != nil && file != "" {
		d.invalid = err
		warn(ad.app.errOut, "backup.s3 and backup.encryption of %s may not apply: %v", file, err)
	}
	for _, warning := range r.Warnings {
		if strings.Contains(warning, config.EnvName("backup.encryption")) {
			warn(ad.app.errOut, "%s", warning)
		}
	}
	return d
}

// refuseIfMentioned returns an error if the file cannot be read, or is invalid and has a word that starts with the
// pattern outside its comment lines. Other invalid files prevent no backup, because the node's flags may complete them.
func (d backupDefaults) refuseIfMentioned(pattern string) error {
	if d.invalid == nil {
		return nil
	}
	word := regexp.MustCompile(`(?im)^\s*([^#\s].*)?\b(` + pattern + `)`)
	if text, err := textfile.Read(d.file, maxConfigFile); err != nil || word.Match(text) {
		return usagef("no backup was written, because %s may ask for encryption: correct the error above, or unset "+
			"FLOTILLA_CONFIG", d.file)
	}
	return nil
}

// s3Options completes the flags with a node's backup.s3 section, unless they name another service, to which
// the node's keys must not be sent.
func s3Options(c *cli.Context, own config.BackupS3) backupstore.S3Options {
	get := func(key string) string { return c.String(s3Flag(key)) }
	fromEnv := backupstore.EndpointFromEnv()
	endpoint := cmp.Or(get("endpoint"), fromEnv, own.Endpoint)
	if strings.TrimRight(endpoint, "/") != strings.TrimRight(cmp.Or(own.Endpoint, fromEnv), "/") {
		own = config.BackupS3{}
	}
	// A caller who chooses other credentials or another kind of encryption replaces all keys of that subject.
	kind := get("credentials")
	if kind != "" && kind != own.Credentials || os.Getenv("AWS_ACCESS_KEY_ID") != "" ||
		own.Credentials != "static" && get("access_key_id_file")+get("secret_access_key_file") != "" {
		own.Credentials, own.STSEndpoint, own.AccessKeyIDFile, own.SecretAccessKeyFile = "", "", "", ""
	}
	sse := cmp.Or(get("sse"), own.SSE)
	if sse != own.SSE {
		own.SSEKMSKeyID = ""
	}
	return backupstore.S3Options{
		Endpoint:            endpoint,
		Region:              cmp.Or(get("region"), own.Region),
		Addressing:          cmp.Or(get("addressing"), own.Addressing),
		CA:                  cmp.Or(get("ca"), own.CA),
		Credentials:         cmp.Or(kind, own.Credentials),
		STSEndpoint:         cmp.Or(get("sts_endpoint"), own.STSEndpoint),
		AccessKeyIDFile:     cmp.Or(get("access_key_id_file"), own.AccessKeyIDFile),
		SecretAccessKeyFile: cmp.Or(get("secret_access_key_file"), own.SecretAccessKeyFile),
		SSE:                 sse,
		SSEKMSKeyID:         cmp.Or(get("sse_kms_key_id"), own.SSEKMSKeyID),
	}
}

// recipients returns the public keys that the flags name, or else those of backup.encryption.
func (ad *admin) recipients(own backupDefaults) (backupstore.Recipients, error) {
	if ad.c.IsSet("recipient") || ad.c.IsSet("recipients-file") {
		to, err := backupstore.ReadRecipients(ad.c.StringSlice("recipient"), ad.c.StringSlice("recipients-file"))
		if bad, ok := errors.AsType[*backupstore.OptionError](err); ok {
			return nil, usagef("--%s: %w", strings.ReplaceAll(bad.Key, "_", "-"), bad.Err)
		}
		return to, err
	}
	for _, key := range []string{"backup.encryption.recipient", "backup.encryption.recipients_file"} {
		if value, set := os.LookupEnv(config.EnvName(key)); set && value == "" {
			return nil, usagef("%s is empty: set a value or omit it", config.EnvName(key))
		}
	}
	to, err := backupstore.EncryptionOptions(own.Encryption).Read()
	if err != nil {
		return nil, usagef("backup.encryption.%w", err)
	}
	if len(to) == 0 {
		return nil, own.refuseIfMentioned("encrypt|recipient")
	}
	return to, nil
}

// checkEncryptionFlags refuses the flags that would have no effect on this call of cluster backup.
func checkEncryptionFlags(c *cli.Context) error {
	writes := !c.Bool("check") && !c.Bool("list")
	switch {
	case c.IsSet("identity") && !c.Bool("check"):
		return usagef("--identity needs --check; to encrypt a backup, give the public key with --recipient")
	case !writes && (c.IsSet("recipient") || c.IsSet("recipients-file")):
		return usagef("recipients apply only to a new backup; to verify one, give the private key with --identity")
	}
	for _, key := range []string{"sse", "sse_kms_key_id"} {
		onCommandLine := c.String(s3Flag(key)) != os.Getenv(config.EnvName("backup.s3."+key))
		if onCommandLine && !backupstore.IsS3(c.Args().First()) {
			return usagef("--%s applies only to s3://BUCKET/KEY; to encrypt a file, use --recipient", s3Flag(key))
		}
	}
	return nil
}
