package main

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/flotilla-mqtt/flotilla/api/client"
)

// warnOfDeadLetters follows the plain table of share ls, which has no column for dead letters. It writes to
// stderr, because scripts read the columns and count the rows.
func warnOfDeadLetters(ad *admin, list client.List[json.RawMessage]) error {
	const maxNamed = 5
	if ad.format != "table" {
		return nil
	}
	shares, err := client.Items[client.Share](list)
	if err != nil {
		return err
	}
	var parts []string
	var others uint64
	for i := range shares {
		switch d := shares[i].Declared; {
		case d == nil || d.DeadLetters == 0:
		case len(parts) < maxNamed:
			parts = append(parts, fmt.Sprintf("%d in queue %.128q", d.DeadLetters, shares[i].Name))
		default:
			others += d.DeadLetters
		}
	}
	if others > 0 {
		parts = append(parts, fmt.Sprintf("%d more", others))
	}
	if len(parts) > 0 {
		warn(ad.app.errOut, "there are dead letters (%s): list them with flotilla share messages NAME --dead", strings.Join(parts, ", "))
	}
	return nil
}
