package config

import (
	"strings"
	"time"
)

// Backup configures scheduled backups.
type Backup struct {
	Target   string   `key:"target" help:"directory or s3://BUCKET/PREFIX for scheduled backups; without it the node takes none"`
	Interval Duration `key:"interval" help:"time between scheduled backups, in whole seconds"`
	Offset   Duration `key:"offset" help:"shifts the schedule from 1970-01-01 00:00 UTC, by less than the interval: 3h with an interval of 24h is 03:00 UTC"`
	Keep     int      `key:"keep" help:"number of scheduled backups to keep; 0 keeps all"`
	Timeout  Duration `key:"timeout" help:"a backup that takes longer fails"`
	S3       BackupS3 `key:"s3"`

	Encryption BackupEncryption `key:"encryption"`
}

// BackupEncryption names the age public keys to which backups are encrypted. A node never needs a private key.
type BackupEncryption struct {
	Recipient      string `key:"recipient" help:"age public key (age1...) to which backups are encrypted"`
	RecipientsFile string `key:"recipients_file" help:"file with one age public key per line, in addition to recipient; it is read again for every backup"`
}

// BackupS3 says how to reach the service of an s3:// target. Keys come from files or from the environment, so
// the configuration contains no secrets.
type BackupS3 struct {
	Endpoint            string `key:"endpoint" help:"URL of the S3 service; required, also for AWS, unless AWS_ENDPOINT_URL_S3 or AWS_ENDPOINT_URL is set"`
	Region              string `key:"region" help:"region of the bucket; by default the one in an AWS endpoint, AWS_REGION, AWS_DEFAULT_REGION, or what the service reports"`
	Addressing          string `key:"addressing" oneof:"auto path virtual" help:"whether the bucket is in the path or in the host name of requests; auto is virtual for AWS, Google and Alibaba, and otherwise path"`
	CA                  string `key:"ca" help:"CA certificates of the S3 service, PEM; by default those of the system"`
	Credentials         string `key:"credentials" oneof:"static web_identity instance_role" help:"source of the keys; only instance_role contacts a metadata service"`
	STSEndpoint         string `key:"sts_endpoint" help:"URL of the token service; required for web_identity"`
	AccessKeyIDFile     string `key:"access_key_id_file" help:"file with the access key ID; by default AWS_ACCESS_KEY_ID is used"`
	SecretAccessKeyFile string `key:"secret_access_key_file" help:"file with the secret key; by default AWS_SECRET_ACCESS_KEY is used"`
	SSE                 string `key:"sse" oneof:"none s3 kms" help:"server-side encryption to request: s3 is SSE-S3, kms is SSE-KMS, and none leaves it to the bucket"`
	SSEKMSKeyID         string `key:"sse_kms_key_id" help:"ID or ARN of the key for SSE-KMS; by default the service chooses the key"`
}

func defaultBackup() Backup {
	return Backup{
		Interval: Duration(day), Keep: 7, Timeout: Duration(time.Hour),
		S3: BackupS3{Addressing: "auto", Credentials: "static", SSE: "none"},
	}
}

// checkBackup never quotes a URL, because one that is invalid may contain a password.
func (c *Config) checkBackup(bad badFn) {
	b := &c.Backup
	s3 := strings.HasPrefix(strings.ToLower(b.Target), "s3://")
	switch {
	case b.Target == "":
		if *b != defaultBackup() && *b != (Backup{}) {
			bad("backup.target is not set, so the other backup keys have no effect: name a directory or s3://BUCKET/PREFIX")
		}
		return
	case s3 && strings.ContainsAny(b.Target, "@?"), !s3 && strings.Contains(b.Target, "://"):
		bad("backup.target must be a directory or s3://BUCKET/PREFIX; the service and its keys belong in backup.s3")
	case !s3 && b.S3 != defaultBackup().S3:
		bad("backup.s3 has no effect, because backup.target is a directory")
	}
	if strings.Contains(strings.ToUpper(b.Encryption.Recipient+b.Encryption.RecipientsFile), "AGE-SECRET-KEY-") {
		bad("backup.encryption contains a private key: use its public key, which age-keygen -y prints")
	}
	if strings.ContainsAny(b.S3.Endpoint+b.S3.STSEndpoint, "@?") {
		bad("backup.s3.endpoint and backup.s3.sts_endpoint must not contain a user, a password or a query")
	}
	if d := time.Duration(b.Interval); d < time.Second || d%time.Second != 0 {
		bad("backup.interval is %v: it must be a whole number of seconds, at least 1s", b.Interval)
	} else if b.Offset < 0 || b.Offset >= b.Interval || time.Duration(b.Offset)%time.Second != 0 {
		bad("backup.offset is %v: it must be a whole number of seconds, less than backup.interval (%v)", b.Offset, b.Interval)
	}
	if time.Duration(b.Timeout) < time.Second {
		bad("backup.timeout is %v: it must be at least 1s", b.Timeout)
	}
}
