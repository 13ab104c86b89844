package audit

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

func TestADeletedOrTruncatedFileIsWrittenAgain(t *testing.T) {
	for _, truncate := range []bool{false, true} {
		withCluster(t, "n1", func(c *testCluster) {
			c.commit("n1", "/a")
			c.must(c.disks["n1"].Remove("/" + fileName))
			if truncate {
				f, err := c.disks["n1"].Create("/"+fileName, "")
				c.must(err)
				c.must(errors.Join(f.Sync(), f.Close()))
			}
			c.commit("n1", "/b")
			c.crash("n1")
			c.start("n1")
			c.expect("n1", "/b:ok /a:ok")
		})
	}
}

func TestATenantDisplacesOnlyItsOwnChanges(t *testing.T) {
	withCluster(t, "n1", func(c *testCluster) {
		e := change("/quiet")
		e.Tenant = "quiet"
		c.logs["n1"].Record(e)
		e.Target, e.Subject = strings.Repeat("x", maxText), strings.Repeat("x", maxText)
		for _, e.Tenant = range []string{"busy", "busier"} {
			for range 4000 {
				c.logs["n1"].Record(e)
			}
		}
		c.must(c.logs["n1"].Flush(c.Context()))
		time.Sleep(time.Second)
		c.commit("n1", "/b")
		c.crash("n1")
		l := c.start("n1")
		c.expect("n1", "/b:ok /quiet:ok")
		if x := l.List(c.Context(), &view.Query{}).Expired; len(x) != 1 || x[0].Callers != "tenant" || l.set.bytes > 9<<20 {
			c.Errorf("expired %v, %d bytes", x, l.set.bytes)
		}
	})
}

func TestALongTargetKeepsItsTenant(t *testing.T) {
	got := clip("/sessions/" + strings.Repeat("ä", maxText) + "?tenant=acme")
	if !strings.HasSuffix(got, "?tenant=acme") || !strings.Contains(got, "...") || len(got) > maxText || clip(got) != got {
		t.Errorf("stored as %.20s, %d bytes", got, len(got))
	}
}

// The sample is frozen: never edit it.
func TestTheFirstFileFormatOpens(t *testing.T) {
	withCluster(t, "n1", func(c *testCluster) {
		sample, err := os.ReadFile("testdata/format1.txt")
		c.must(err)
		c.crash("n1")
		f, err := c.disks["n1"].Create("/"+fileName, "")
		c.must(err)
		_, err = f.Write(sample)
		c.must(errors.Join(err, f.Close()))
		c.start("n1")
		c.expect("n1", "/b:unknown /a:ok")
	})
}
