//go:build unix

package fileowner

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
)

// Keep returns a function that hands the files of this process's user to the node's user, in the directory of the
// node's identity file. It fails if the process is not allowed to do so.
func Keep(identity string) (restore func() error, err error) {
	return keep(identity, func(int, int) error { return nil })
}

// Adopt is Keep for a process that works in only one directory. Where the system allows it, the process creates all
// files as the node's user from now on, so that a crash leaves none behind that this user cannot open.
func Adopt(identity string) (restore func() error, err error) { return keep(identity, createAs) }

func keep(identity string, prepare func(uid, gid int) error) (restore func() error, err error) {
	// A volume can belong to root although the node does not run as root, so node.json decides. If root has
	// rewritten that file, or there is none yet, the directory does.
	dir := filepath.Dir(identity)
	for _, path := range []string{identity, dir} {
		var st syscall.Stat_t
		if err := syscall.Stat(path, &st); errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return nil, fmt.Errorf("find the owner of %s: %w", path, err)
		}
		uid, gid := int(st.Uid), int(st.Gid)
		if uid == 0 {
			continue
		}
		if uid == os.Geteuid() {
			break
		}
		if err = mayChown(path); err == nil {
			err = prepare(uid, gid)
		}
		if err != nil {
			return nil, fmt.Errorf("user %d owns %s and could not read the new files: %w", uid, dir, err)
		}
		return func() error { return handOver(dir, uid, gid) }, nil
	}
	return func() error { return nil }, nil
}

// mayChown sets the owner that the file has already, which needs the same privilege as handOver.
func mayChown(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	var st syscall.Stat_t
	if err := syscall.Fstat(int(f.Fd()), &st); err != nil {
		return err
	}
	return f.Chown(int(st.Uid), int(st.Gid))
}

// handOver follows no symbolic link and skips hard links, so that it gives away no file outside dir.
func handOver(dir string, uid, gid int) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	err = fs.WalkDir(root.FS(), ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || path == "." {
			return err
		}
		if path == "lost+found" && d.IsDir() {
			return fs.SkipDir
		}
		info, err := root.Lstat(path)
		if err != nil {
			return err
		}
		if st, ok := info.Sys().(*syscall.Stat_t); ok && int(st.Uid) == os.Geteuid() && (d.IsDir() || st.Nlink == 1) {
			return root.Lchown(path, uid, gid)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("restore the owner (chown -R %d:%d %s): %w", uid, gid, dir, err)
	}
	return nil
}

// MayRead lets root check that the owner of a directory can read some files. It asks a shell that runs as that user,
// because access also depends on groups, ACLs and symbolic links.
func MayRead(dir string, files ...string) error {
	var st syscall.Stat_t
	if err := syscall.Stat(dir, &st); err != nil || os.Geteuid() != 0 || st.Uid == 0 {
		return err
	}
	as := &syscall.Credential{Uid: st.Uid, Gid: st.Gid}
	if u, err := user.LookupId(strconv.FormatUint(uint64(st.Uid), 10)); err == nil {
		groups, _ := u.GroupIds()
		for _, id := range groups {
			if gid, err := strconv.ParseUint(id, 10, 32); err == nil {
				as.Groups = append(as.Groups, uint32(gid))
			}
		}
	}
	for _, file := range files {
		cmd := exec.CommandContext(context.Background(), "/bin/sh", "-c", `test -r "$0"`, file)
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: as}
		if _, denied := errors.AsType[*exec.ExitError](cmd.Run()); denied {
			return fmt.Errorf("user %d, who owns %s and runs the node, cannot read %s", st.Uid, dir, file)
		}
	}
	return nil
}
