package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
)

func TestS3FlagsAndConfiguration(t *testing.T) {
	own := config.BackupS3{
		Endpoint: "own", Region: "north", Credentials: "static", AccessKeyIDFile: "id", SecretAccessKeyFile: "secret",
		SSE: "kms", SSEKMSKeyID: "key",
	}
	for _, tc := range []struct{ flags, variable, want string }{
		{"", "", "own north static id secret kms key"},
		{"--s3-endpoint own/ --s3-region south --s3-sse s3", "", "own/ south static id secret s3"},
		{"--s3-endpoint other", "", "other"},
		{"", "AWS_ENDPOINT_URL", "other"},
		{"", "AWS_ACCESS_KEY_ID", "own north kms key"},
		{"--s3-credentials web_identity", "", "own north web_identity kms key"},
	} {
		for _, name := range []string{"AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3", "AWS_ACCESS_KEY_ID"} {
			t.Setenv(name, "")
		}
		if tc.variable != "" {
			t.Setenv(tc.variable, "other")
		}
		var got string
		command := cli.App{Flags: append(s3Flags(), encryptionFlags()...), Action: func(c *cli.Context) error {
			got = strings.Join(strings.Fields(strings.Trim(fmt.Sprint(s3Options(c, own)), "{}")), " ")
			return nil
		}}
		if err := command.Run(strings.Fields("backup " + tc.flags)); err != nil || got != tc.want {
			t.Errorf("%s%s: got %q, want %q: %v", tc.flags, tc.variable, got, tc.want, err)
		}
	}
}
