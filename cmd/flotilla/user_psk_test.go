package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"io"
	"os"
	"strings"
	"testing"
)

const (
	setPSK      = "5e75e75e75e75e75e75e75e75e75e7aa"
	importedPSK = "1391391391391391391391391391391f"
)

func TestOnlyTheExportShowsPreSharedKeys(t *testing.T) {
	n := newFixture(t).start(t, "auth: {chain: [{type: builtin}]}\nlog_level: debug")
	generated := strings.TrimSpace(n.do(t, "", "user", "add", "pump", "--generate-psk"))
	n.save("psk_file", "meter:"+importedPSK+"\nweak:beef\n")
	seen := n.do(t, "right\n", "user", "add", "ann")
	seen += n.do(t, setPSK+"\n", "user", "set", "ann", "--psk-file", "-", "--debug", "-o", "json")
	seen += n.do(t, "", "user", "import", "psk_file", "--psk", "--debug")
	requireText(t, seen, `"has_psk": true`, "keys: 2 added", "shorter than 16 bytes: 1, the first in line 2")
	requireText(t, n.do(t, "", "user", "export", "--psk"),
		"ann:"+setPSK+"\nmeter:"+importedPSK+"\npump:"+generated+"\n", `left out 1 of 4 keys, such as that of "weak"`)
	requireText(t, n.do(t, "", "user", "export", "--psk", "-o", "json"), `"beef"`)

	for _, args := range [][]string{
		{"user", "ls", "-o", "json"}, {"user", "ls", "-o", "wide"}, {"user", "show", "pump"}, {"audit", "ls", "-o", "json"},
		{"events", "--since", "1h", "-o", "json"}, {"debug", "bundle", "-o", "bundle.tar.gz"},
	} {
		seen += n.do(t, "", args...)
	}
	requireText(t, seen, "export-psks", "user.changed")
	n.mu.Lock()
	seen += n.log.String()
	n.mu.Unlock()
	seen += unpackBundle(t, "bundle.tar.gz")
	for _, key := range []string{generated, setPSK, importedPSK} {
		raw := orPanic(hex.DecodeString(key))
		for _, form := range []string{key, string(raw), base64.StdEncoding.EncodeToString(raw)} {
			if before, _, found := strings.Cut(seen, form); found {
				t.Errorf("a key follows %q", before[max(0, len(before)-300):])
			}
		}
	}

	for _, args := range [][]string{
		{"user", "export"}, {"user", "set", "ann", "--generate-psk", "--remove-psk"},
		{"user", "add", "x", "--generate-psk", "--generate"}, {"user", "set", "ann", "--psk-file", "psk_file"},
		{"user", "import", "psk_file", "--psk", "--hash", "md5"}, {"user", "import", "psk_file"},
	} {
		if out, code := n.command(t, "", args...); code != exitUsage || strings.Contains(out, importedPSK) {
			t.Errorf("%q: exit code %d: %s", args, code, out)
		}
	}
}

// unpackBundle returns the contents of all files of a debug bundle.
func unpackBundle(t *testing.T, file string) string {
	var all strings.Builder
	files := tar.NewReader(orPanic(gzip.NewReader(bytes.NewReader(orPanic(os.ReadFile(file))))))
	for {
		if _, err := files.Next(); errors.Is(err, io.EOF) && all.Len() > 0 {
			return all.String()
		} else if err != nil {
			t.Fatal(err)
		}
		orPanic(io.Copy(&all, files))
	}
}

func TestPredefinedTopicCommands(t *testing.T) {
	n := newFixture(t).start(t, "auth: {chain: [{type: builtin}]}")
	n.addTenants(t)
	sn := func(args ...string) string {
		return n.do(t, "", append(append([]string{"sn", "topic"}, args...), "--tenant", "acme")...)
	}
	requireText(t, sn("set", "300", "a")+sn("set", "2", "b")+sn("set", "7", "c"), "topic/300 set")
	requireText(t, sn("set", "2", "m/${clientid}"), `ID 2 meant "b"`)
	requireText(t, sn("rm", "7"), "topic/7 removed")
	if got := strings.Fields(sn("ls")); strings.Join(got, " ") != "ID TOPIC 2 m/${clientid} 300 a" {
		t.Errorf("the list is %q", got)
	}
	if out := n.do(t, "", "sn", "topic", "ls", "-o", "name"); strings.Contains(out, "topic/") {
		t.Errorf("the default tenant has %s", out)
	}
	requireText(t, n.do(t, "", "events", "--since", "1h", "--tenant", "acme"), "topic.changed")
}
