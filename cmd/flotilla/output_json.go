package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"

	"github.com/flotilla-mqtt/flotilla/api/client"
)

// printJSONList prints a list that has items as printRaw would, but one item at a time. Messages can be large, and
// encoding them again as a whole takes longer than fetching them.
func printJSONList(out io.Writer, list client.List[json.RawMessage]) error {
	items := list.Items
	list.Items = []json.RawMessage{}
	frame, err := json.MarshalIndent(list, "", "  ")
	if err != nil {
		return fmt.Errorf("encode the list: %w", err)
	}
	head, tail, _ := bytes.Cut(frame, []byte("[]")) // items is the first member
	w := bufio.NewWriterSize(out, 64<<10)
	fmt.Fprint(w, printableJSON(head))
	var escaped, indented bytes.Buffer
	for i, before := 0, "["; i < len(items); i, before = i+1, "," {
		escaped.Reset()
		indented.Reset()
		json.HTMLEscape(&escaped, items[i])
		if err := json.Indent(&indented, escaped.Bytes(), "    ", "  "); err != nil {
			return fmt.Errorf("decode the response: %w", err)
		}
		fmt.Fprint(w, before, "\n    ", printableJSON(indented.Bytes()))
	}
	fmt.Fprint(w, "\n  ]", printableJSON(tail), "\n")
	return w.Flush()
}
