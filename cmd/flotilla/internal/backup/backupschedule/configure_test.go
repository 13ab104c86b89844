package backupschedule

import (
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
)

func TestConfigurationMistakes(t *testing.T) {
	const s3 = "backup.target=s3://bucket backup.s3.endpoint=http://127.0.0.1:1 "
	for _, tc := range [][2]string{
		{"backup.keep=3", "backup.target is not set"},
		{"backup.target=missing", "missing is not a directory"},
		{"data_dir=data backup.target=data/backups", "inside data_dir"},
		{"backup.target=. backup.interval=0s", "backup.interval is 0"},
		{"backup.target=. backup.interval=1h backup.offset=3h", "backup.offset is 3h"},
		{"backup.target=. backup.timeout=0s", "backup.timeout is 0"},
		{"backup.target=. backup.s3.region=x", "backup.s3 has no effect"},
		{"backup.target=https://id:hunter2@127.0.0.1/x", "must be a directory or s3://"},
		{"backup.target=s3://id:hunter2@bucket", "must be a directory or s3://"},
		{"backup.target=s3://bucket backup.s3.endpoint=https://id:hunter2@127.0.0.1", "must not contain a user"},
		{"backup.encryption.recipient=age1x", "backup.target is not set"},
		{"backup.target=. backup.encryption.recipient=hunter2", "backup.encryption.recipient: line 1 is not a public key"},
		{"backup.target=. backup.encryption.recipient=AGE-SECRET-KEY-1hunter2", "contains a private key"},
		{"backup.target=. backup.encryption.recipients_file=missing", "backup.encryption.recipients_file: "},
		{"backup.target=. backup.s3.sse=s3", "backup.s3 has no effect"},
		{s3 + "backup.s3.sse=s3 backup.s3.sse_kms_key_id=k", "backup.s3.sse_kms_key_id: has no effect"},
		{s3 + "backup.s3.ca=ca.pem", "backup.s3.ca: has no effect"},
		{s3 + "backup.s3.access_key_id_file=missing", "backup.s3.access_key_id_file: "},
	} {
		r, err := config.Load(config.Input{Sets: strings.Fields(tc[0])})
		if err == nil {
			err = Check(&r)
		}
		if got := fmt.Sprint(err, r.Warnings); !strings.Contains(got, tc[1]) || strings.Contains(got, "hunter2") {
			t.Errorf("%s: %s", tc[0], got)
		}
	}
}
