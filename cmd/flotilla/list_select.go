package main

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
)

// onePage is the number of items in the largest page of the API.
const onePage = 1000

// conditionFlag is --filter of the lists that the server filters.
func conditionFlag() cli.Flag {
	return &cli.StringSliceFlag{Name: "filter", Usage: "`FIELD=VALUE`: list only items whose JSON field has " +
		"this value; also takes != < <= > >= and ~ (contains); may be repeated"}
}

// selectList returns at least the first limit items that --filter and --sort select. The server selects clients
// and sessions, unless it does not support a field.
func (ad *admin) selectList(ctx context.Context, path string, q url.Values, optional []string, limit int) (client.List[json.RawMessage], error) {
	filters, by := selections(ad.c), ad.c.String("sort")
	// An item whose value changes between two pages could be missed, so a long list is sorted here.
	sortHere := by != "" && (limit == 0 || limit > onePage || isName(strings.TrimPrefix(by, "-")))
	if path != client.PathClients && path != client.PathSessions || len(filters) == 0 && (by == "" || sortHere) {
		return ad.selectLocally(ctx, path, q, optional, limit)
	}
	remote, ask := maps.Clone(q), limit
	remote["filter"] = filters
	if sortHere {
		ask = 0
	} else if by != "" {
		remote.Set("sort", by)
	}
	list, refused := ad.api.All(ctx, path, remote, ask)
	var p *client.Problem
	if errors.As(refused, &p) && p.Status == http.StatusUnprocessableEntity {
		list, err := ad.selectLocally(ctx, path, q, optional, limit)
		if err != nil && exitCode(err) == exitUsage {
			err = refused // it lists the valid fields
		}
		return list, err
	}
	switch {
	case refused != nil:
		return list, refused
	case len(list.Missing) > 0 && !ad.c.Bool("stale"):
		return list, failf(exitServer, "%s: --stale lists the clients of the other nodes", unansweredText(list.Missing))
	case len(list.Missing) > 0:
		warn(ad.app.errOut, "the list is incomplete: %s", unansweredText(list.Missing))
	}
	if sortHere {
		return list, sortItems(list.Items, by, optional)
	}
	return list, nil
}

// isName reports whether a field holds a name, which may be a number. --sort puts 9 before 10, but the server
// compares names as text.
func isName(field string) bool {
	return field == "client_id" || field == "username" || field == "node" || field == "owner"
}

// ifMeasured returns the cell of a counter, or a dash if the client's node runs a version without counters.
func ifMeasured(c view.ClientInfo, cell string) string {
	if c.State == "" || c.State == view.ClientUnknown {
		return "-"
	}
	return cell
}

// selectLocally fetches a list and applies --filter and --sort to it.
func (ad *admin) selectLocally(ctx context.Context, path string, q url.Values, optional []string, limit int) (client.List[json.RawMessage], error) {
	filters, by := selections(ad.c), ad.c.String("sort")
	if len(filters) > 0 || by != "" {
		limit = 0 // any item may be among the first
	}
	list, err := ad.api.All(ctx, path, q, limit)
	if err != nil {
		return list, err
	}
	if path == client.PathAudit {
		ad.warnOfAuditGaps(&list)
	}
	if list.Items, err = selectItems(list.Items, filters, optional); err != nil || by == "" {
		return list, err
	}
	return list, sortItems(list.Items, by, optional)
}

func unansweredText(missing []view.Unanswered) string {
	parts := make([]string, len(missing))
	for i, m := range missing {
		parts[i] = printable("node " + m.Node + " " + m.Reason)
	}
	return strings.Join(parts, "; ")
}

// sameItem reports whether --watch treats an item as unchanged. The counters of a client change with every packet,
// so only its connection and its state count. The age of a session's oldest message changes every second.
func sameItem(item any, before string, raw json.RawMessage) bool {
	switch now := item.(type) {
	case view.ClientInfo:
		var old view.ClientInfo
		if json.Unmarshal([]byte(before), &old) == nil {
			return old.State == now.State && old.Connection() == now.Connection()
		}
	case view.Session:
		var old view.Session
		if json.Unmarshal([]byte(before), &old) == nil && old.OldestUnackedS != now.OldestUnackedS {
			old.OldestUnackedS = now.OldestUnackedS
			return reflect.DeepEqual(old, now)
		}
	}
	return before == string(raw)
}
