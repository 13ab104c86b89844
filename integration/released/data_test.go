package released

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

// versions are the folders of testdata: one for each stored format. Formats from 16 on have tests of their own.
func versions(t *testing.T) []string {
	t.Helper()
	if testing.Short() {
		t.Skip("starts processes: skipped with -short")
	}
	dirs, err := filepath.Glob("testdata/v*")
	if err != nil || len(dirs) == 0 {
		t.Fatalf("no released data: %v", err)
	}
	return slices.DeleteFunc(dirs, func(dir string) bool { return slices.Contains(partialSamples(), dir) })
}

// partialSamples hold only what their format adds.
func partialSamples() []string { return []string{sitesSample, messageTimeSample, weakEntriesSample} }

// shardsOf returns the number of shards in a sample. All were bootstrapped with three.
func shardsOf(dir string) int {
	if slices.Contains([]string{"v1", "v3", "v4"}, filepath.Base(dir)) {
		return 3
	}
	return 5
}

// clusterAddrs are the addresses that the nodes know of each other. Stored data names them, so they are
// fixed; the whole 127.0.0.0/8 is loopback, and nobody else uses these.
func clusterAddrs() []string {
	return []string{"127.71.0.1:7471", "127.71.0.2:7471", "127.71.0.3:7471"}
}

// TestStoredDataOpens: the data directories of a released version are opened by this one, after a stop of all
// nodes, and hold everything. A node that was removed stays so. The samples of releases also open without one node.
func TestStoredDataOpens(t *testing.T) {
	t.Parallel() // the subtests share clusterAddrs, so they run one after the other
	open := func(t *testing.T, dir string) *operator {
		c := harness.New(t, harness.Options{Nodes: 3, ClusterAddrs: clusterAddrs(), Flags: loginFlags()})
		unpack(t, filepath.Join(dir, "cluster.tar.gz"), c.Dir)
		return &operator{c: c, key: absolute(t, dir, "admin.key")}
	}
	for _, dir := range versions(t) {
		if slices.Contains([]string{"v1", "v3", "v7", "v12"}, filepath.Base(dir)) {
			t.Run(filepath.Base(dir)+" with a node missing", func(t *testing.T) {
				o := open(t, dir)
				startWithoutLast(t, o, cluster.KnownFeatureLevel).Start(t)
				awaitUpgraded(t, o)
				verify(t, o, shardsOf(dir))
			})
		}
		t.Run(filepath.Base(dir), func(t *testing.T) {
			o := open(t, dir)
			o.c.StartAll(t)
			awaitUpgraded(t, o)
			verify(t, o, shardsOf(dir))
			verifyTenants(t, o, dir)
			verifyPayloads(t, o, dir)
			verifyGrowth(t, o, dir)
			verifyDevices(t, o, dir)
			verifyLedger(t, o, dir)
			verifyBroadcasts(t, o, dir)
			verifyStreams(t, o, dir)
			verifyCopies(t, o, dir)
			verifyFingerprint(t, o, dir)
			verifyGroups(t, o, dir)
			verifyImport(t, o, dir)
			if hasLargeRecord(dir) {
				verifyLargeRecord(t, o, filepath.Join(dir, "cluster.backup"))
			}

			removed := o.c.Add(t)
			if err := removed.Launch(); err != nil {
				t.Fatal(err)
			}
			if code := removed.WaitExit(t, patience); code != 9 {
				t.Errorf("the removed node ended with exit code %d, want 9", code)
			}
		})
	}
}

// TestBackupRestores: a backup of a released version is restored by this one, and holds everything.
func TestBackupRestores(t *testing.T) {
	t.Parallel()
	for _, dir := range versions(t) {
		t.Run(filepath.Base(dir), func(t *testing.T) {
			t.Parallel()
			c := harness.Start(t, harness.Options{Nodes: 3, Flags: loginFlags("--set", "settings.shards=3")})
			o := &operator{c: c}
			// Without --yes and without a terminal, as in a script written for the first release.
			o.run(t, "cluster", "restore", absolute(t, dir, "cluster.backup"))
			o.restored = true
			o.key = absolute(t, dir, "admin.key")
			harness.Wait(t, patience, "the restored key to be known", func(context.Context) error {
				if code, out := o.try(t, "settings", "ls"); code != 0 {
					return errors.New(out)
				}
				return nil
			})
			verify(t, o, shardsOf(dir))
			verifyTenants(t, o, dir)
			verifyPayloads(t, o, dir)
			verifyGrowth(t, o, dir)
			verifyDevices(t, o, dir)
			verifyLedger(t, o, dir)
			verifyBroadcasts(t, o, dir)
			verifyStreams(t, o, dir)
			verifyCopies(t, o, dir)
			verifyFingerprint(t, o, dir)
			verifyGroups(t, o, dir)
			verifyImport(t, o, dir)
			if hasLargeRecord(dir) {
				verifyLargeRecord(t, o, filepath.Join(dir, "cluster.backup"))
			}
		})
	}
}

// TestWriteData writes the folder that FLOTILLA_RELEASED names, with the program that FLOTILLA_BIN names: see
// doc.go.
func TestWriteData(t *testing.T) {
	dir := writes(t)
	c := harness.New(t, harness.Options{Nodes: 3, ClusterAddrs: clusterAddrs(), Flags: loginFlags("--set", "settings.shards=3", "--set", "raft.snapshot_after=16KiB")})
	c.Nodes[0].Use(releasedBinary(t))
	c.StartAll(t)
	o := &operator{c: c}
	restartWith(t, harness.Binary(t), c.Nodes[0], holdVariable)
	c.WaitHealthy(t, patience)
	o.expectLevel(t, releasedLevel, true)
	o.run(t, "cluster", "finalize", "-y")
	fourth := c.Add(t)
	fourth.Start(t)
	o.run(t, "node", "remove", "n4", "-y", "--wait")
	fourth.WaitExit(t, patience)
	c.Forget(t, fourth)
	fill(t, o)
	c.Nodes[2].Stop(t) // what it has goes into the state database, and not only into logs
	c.Nodes[2].Start(t)
	c.WaitAgreement(t, patience) // every replica has everything, whichever nodes come up first
	key := o.run(t, "apikey", "add", "root", "--role", "admin", "-q")
	o.key = absolute(t, dir, "admin.key")
	if err := os.WriteFile(o.key, []byte(strings.TrimSpace(key)+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	fillTenants(t, o)
	fillPayloads(t, o)
	check(t, os.WriteFile(filepath.Join(dir, upIDFile), fillDevices(t, o), 0o600))
	fillLargeRecord(t, o)
	fillLedger(t, o)
	fillBroadcasts(t, o)
	fillStreams(t, o)
	fillCopies(t, o)
	fillFingerprint(t, o)
	fillGroups(t, o)
	fillImport(t, o)
	fillGrowth(t, o)
	c.Nodes[1].Stop(t)
	c.Nodes[1].Start(t)
	o.run(t, "cluster", "health", "--wait", "60s")
	o.run(t, "cluster", "backup", absolute(t, dir, "cluster.backup"))
	c.KillAll(t) // a log that ends in the middle of its work has more to say than one that was closed
	if err := pack(filepath.Join(dir, "cluster.tar.gz"), c.Dir, "n1", "n2", "n3", "n4"); err != nil {
		t.Fatal(err)
	}
}

// absolute names a file of testdata for commands, which run elsewhere.
func absolute(t *testing.T, dir, name string) string {
	t.Helper()
	path, err := filepath.Abs(filepath.Join(dir, name))
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// writes returns the folder that is to be written, made anew, or skips the test.
func writes(t *testing.T) string {
	t.Helper()
	dir := os.Getenv("FLOTILLA_RELEASED")
	if dir == "" {
		t.Skip("writes released data: see doc.go")
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	return dir
}

func pack(file, root string, dirs ...string) (err error) {
	f, err := os.Create(file)
	if err != nil {
		return err
	}
	z, err := gzip.NewWriterLevel(f, gzip.BestCompression)
	if err != nil {
		return err
	}
	w := tar.NewWriter(z)
	defer func() { err = errors.Join(err, w.Close(), z.Close(), f.Close()) }()
	for _, dir := range dirs {
		err := filepath.WalkDir(filepath.Join(root, dir), func(path string, e fs.DirEntry, err error) error {
			if err != nil || !e.Type().IsRegular() {
				return err
			}
			name, err := filepath.Rel(root, path)
			if err != nil {
				return err
			}
			content, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			if err := w.WriteHeader(&tar.Header{Name: filepath.ToSlash(name), Mode: 0o600, Size: int64(len(content))}); err != nil {
				return err
			}
			_, err = w.Write(content)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func unpack(t *testing.T, file, root string) {
	t.Helper()
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	z, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	r := tar.NewReader(z)
	for {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		if err == nil && !filepath.IsLocal(h.Name) {
			err = fmt.Errorf("%s leaves the folder", h.Name)
		}
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(root, filepath.FromSlash(h.Name))
		content, err := io.ReadAll(r)
		if err == nil {
			err = errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, content, 0o600))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}
