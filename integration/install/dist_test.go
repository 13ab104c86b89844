package install

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// fakeGo stands in for the compiler, which needs minutes for each platform. It cannot build for Plan 9.
const fakeGo = `if [ "$1" = tool ]; then printf '%s\n' linux/arm windows/amd64 plan9/386; exit; fi
[ "$GOOS" != plan9 ] || exit 1
while [ "$1" != -o ]; do shift; done
dir=$2 && shift 2 && mkdir -p "$dir"
for program; do echo "$GOOS/$GOARCH" >"$dir/${program##*/}"; done
`

func TestDistArchives(t *testing.T) {
	t.Parallel()
	need(t, "zip", "tar", "sha256sum")
	dir := filepath.Join(t.TempDir(), "dist")
	dist := func(targets ...string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), "../../deploy/dist.sh", append([]string{dir, "v1.2"}, targets...)...)
		cmd.Env = append(os.Environ(), "GO=sh "+write(t, t.TempDir()+"/go", fakeGo))
		return cmd
	}
	for _, bad := range []string{"linux", "plan9/386"} {
		_, err := output(dist("linux/arm", bad))
		if _, missing := os.Stat(dir); err == nil || missing == nil {
			t.Fatalf("with the target %s: want an error and no archives, got %v", bad, err)
		}
	}
	mustOutput(t, dist("linux/arm"))
	mustOutput(t, dist("windows/amd64"))
	check := exec.CommandContext(t.Context(), "sh", "-ec", `sha256sum -c SHA256SUMS
		tar -xzOf flotilla_v1.2_linux_arm.tar.gz flotilla_v1.2_linux_arm/flotilla flotilla_v1.2_linux_arm/flotilla-connect`)
	check.Dir, check.Env = dir, append(os.Environ(), "LC_ALL=C")
	want := "flotilla_v1.2_linux_arm.tar.gz: OK\nflotilla_v1.2_windows_amd64.zip: OK\nlinux/arm\nlinux/arm\n"
	if got := mustOutput(t, check); got != want {
		t.Errorf("got:\n%swant:\n%s", got, want)
	}
	unit := mustOutput(t, exec.CommandContext(t.Context(), "tar", "-xzOf", dir+"/flotilla_v1.2_linux_arm.tar.gz",
		"flotilla_v1.2_linux_arm/systemd/flotilla.service"))
	if !strings.Contains(unit, "\nExecStart=/usr/local/bin/flotilla start") {
		t.Errorf("the unit does not start the binary where the manual installs it:\n%s", unit)
	}
	if zip := read(t, dir+"/flotilla_v1.2_windows_amd64.zip"); !strings.Contains(zip, "LICENSE") || strings.Contains(zip, "amd64/flotilla-connect") {
		t.Error("the Windows archive must have the license, and no flotilla-connect")
	}
}
