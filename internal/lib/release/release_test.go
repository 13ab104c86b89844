package release

import (
	"os"
	"os/exec"
	"regexp"
	"runtime/debug"
	"strings"
	"testing"
)

func TestCommit(t *testing.T) {
	module := func(version string) *debug.BuildInfo { return &debug.BuildInfo{Main: debug.Module{Version: version}} }
	checkout := func(modified string) *debug.BuildInfo {
		return &debug.BuildInfo{Settings: []debug.BuildSetting{
			{Key: "vcs.revision", Value: "871af6d0123456789"}, {Key: "vcs.modified", Value: modified},
		}}
	}
	for _, c := range []struct {
		name   string
		info   *debug.BuildInfo
		linked []string
		want   string
	}{
		{"go install of a commit", module("v0.0.0-20261224160951-871af6d01234"), nil, "871af6d01234"},
		{"go install of a tag", module("v0.2.0"), nil, "unknown"},
		{"checkout", checkout("false"), []string{"2a1f041"}, "871af6d01234"},
		{"changed checkout", checkout("true"), nil, "871af6d01234-dirty"},
		{"make without a stamp", module("(devel)"), []string{"2a1f041", Version}, "2a1f041"},
		{"version from git describe", module("(devel)"), []string{"", "v0.3.0-4-g2a1f041-dirty"}, "2a1f041-dirty"},
		{"no Git", module("(devel)"), []string{"", Version}, "unknown"},
	} {
		if got := commitOf(c.info, c.linked); got != c.want {
			t.Errorf("%s: commit %s, want %s", c.name, got, c.want)
		}
	}
}

// TestCopiesAgree checks the files that cannot refer to Version. The first match in each must be the current number.
func TestCopiesAgree(t *testing.T) {
	for _, c := range []struct{ file, line string }{
		{"deploy/helm/flotilla/Chart.yaml", `^version: (\S+)`},
		{"deploy/helm/flotilla/Chart.yaml", `^appVersion: "(\S+)"`},
		{"CHANGELOG.md", `^## (\d\S+)`},
		{"docs/upgrade.md", `^\| (\d+\.\d+\.\S+) \|`},
	} {
		text, err := os.ReadFile("../../../" + c.file)
		if err != nil {
			t.Fatal(err)
		}
		if m := regexp.MustCompile("(?m)" + c.line).FindSubmatch(text); m == nil || string(m[1]) != Version {
			t.Errorf("%s: %s matches %q, want version %s", c.file, c.line, m, Version)
		}
	}
}

func TestMakefileUsesVersion(t *testing.T) {
	if _, err := exec.LookPath("make"); err != nil {
		t.Skip("make is not installed")
	}
	for _, c := range []struct{ args, program, pkg string }{
		{"", Version, Version},
		{"VERSION=v1.2.3-rc1", "v1.2.3-rc1", "1.2.3-rc1"},
		{"VERSION=871af6d", "871af6d", Version},
		{"PACKAGE_VERSION=1.2.3", Version, "1.2.3"},
	} {
		cmd := exec.CommandContext(t.Context(), "make", strings.Fields("-n -C ../../.. packages dist "+c.args)...)
		cmd.Env = []string{"PATH=" + os.Getenv("PATH")} // without the variables of a make that runs this test
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", cmd, err, out)
		}
		for _, want := range []string{"main.version=" + c.program + " ", `dist "` + c.program + `"`, " VERSION=" + c.pkg + " "} {
			if !strings.Contains(string(out), want) {
				t.Errorf("%s lacks %q:\n%s", cmd, want, out)
			}
		}
	}
}
