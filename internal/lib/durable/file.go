package durable

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// mode is that of every file made here: most of them hold secrets.
const mode = 0o600

// Replace puts a new file, which only its owner may read, into the place of another one. After an error the
// old one is there, and nothing else is left behind.
func Replace(path string, content []byte) error {
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*")
	if err != nil {
		return err
	}
	err = finish(f, content)
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err == nil {
		return SyncDir(filepath.Dir(path))
	}
	_ = os.Remove(f.Name())
	return err
}

// Create makes a file that only its owner may read. Where one is, the error is fs.ErrExist.
func Create(path string, content []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	if err := finish(f, content); err != nil {
		_ = os.Remove(path)
		return err
	}
	return syncWhereItCanBe(filepath.Dir(path))
}

// Rename gives a file that is synced another name, in the place of what had it.
func Rename(from, to string) error { return rename(from, to, syncWhereItCanBe) }

func rename(from, to string, sync func(dir string) error) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return sync(filepath.Dir(to))
}

// SyncDir makes the names in a directory durable.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// syncWhereItCanBe is for the files of operators, which may lie on any share or stick: not each has
// directories that can be synced, or opened by who may write there.
func syncWhereItCanBe(dir string) error {
	err := SyncDir(dir)
	if errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) || errors.Is(err, fs.ErrPermission) {
		return nil
	}
	return err
}

// finish writes, syncs and closes.
func finish(f *os.File, content []byte) error {
	_, err := f.Write(content)
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}
