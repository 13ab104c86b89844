package main

import (
	"encoding/json"
	"flag"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
)

func TestAWatchWarnsOnceOfEachAuditGap(t *testing.T) {
	var out strings.Builder
	flags := flag.NewFlagSet("ls", flag.ContinueOnError)
	flags.Bool("watch", true, "")
	ad := &admin{app: &app{errOut: &out}, c: cli.NewContext(nil, flags, nil)}
	down := []view.Unanswered{{Node: "n2"}}
	for _, missing := range [][]view.Unanswered{down, down, nil, down} {
		ad.warnOfAuditGaps(&client.List[json.RawMessage]{Missing: missing})
	}
	if strings.Count(out.String(), "n2 may be missing") != 2 {
		t.Errorf("two outages printed %q", out.String())
	}
}
