package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// printReaders prints the last table of stream show.
func printReaders(ad *admin, s *view.Stream) error {
	if len(s.ReadersUnknown) > 0 {
		defer warn(ad.app.errOut, "some readers are unknown: no response from %s", strings.Join(s.ReadersUnknown, ", "))
	}
	if len(s.Readers) == 0 {
		return nil
	}
	if _, err := fmt.Fprintln(ad.app.out); err != nil {
		return err
	}
	err := printTable(ad, s.Readers, readerColumns())
	if err == nil && s.ReaderCount > len(s.Readers) {
		_, err = fmt.Fprintf(ad.app.out, "These are the worst %d of %d readers.\n", len(s.Readers), s.ReaderCount)
	}
	return err
}

func readerColumns() []column[view.StreamReader] {
	count := func(n uint64) string { return fmt.Sprint(n) }
	return []column[view.StreamReader]{
		{"READER", false, func(r view.StreamReader) string { return r.Name }},
		{"KIND", false, func(r view.StreamReader) string { return r.Kind }},
		{"STATE", false, func(r view.StreamReader) string {
			if r.Connected {
				return "connected"
			}
			return "offline"
		}},
		{"LAG", false, func(r view.StreamReader) string { return lagCell(r.Lag, count) }},
		{"AGE", false, func(r view.StreamReader) string {
			return lagCell(r.LagS, func(s float64) string { return (time.Duration(s) * time.Second).String() })
		}},
		{"MISSED", false, func(r view.StreamReader) string { return lagCell(r.Missed, count) }},
		{"RETENTION-USED", false, func(r view.StreamReader) string {
			cell := lagCell(r.RetentionUsed, func(used float64) string { return fmt.Sprintf("%d%%", int(100*used)) })
			if r.AtRisk {
				cell += " (at risk)"
			}
			return cell
		}},
		{"FILTER", false, func(r view.StreamReader) string { return r.Filter }},
	}
}

func lagCell[T any](v *T, format func(T) string) string {
	if v == nil {
		return "unknown"
	}
	return format(*v)
}
