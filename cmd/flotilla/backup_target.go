package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/backup/backupstore"
)

// checkLocation keeps a URL of another kind from being taken for a path.
func checkLocation(name string) error {
	if strings.Contains(name, "://") && !backupstore.IsS3(name) {
		return usagef("the only supported kind of URL is s3://BUCKET/KEY; give the service with --s3-endpoint")
	}
	return nil
}

func (ad *admin) openS3(target string, own backupDefaults) (*backupstore.S3, error) {
	store, err := backupstore.OpenS3(target, s3Options(ad.c, own.S3))
	if bad, ok := errors.AsType[*backupstore.OptionError](err); ok {
		return nil, usagef("--%s: %w", s3Flag(bad.Key), bad.Err)
	} else if err != nil {
		return nil, usagef("%w", err)
	}
	return store, nil
}

// openS3Object returns the bucket of s3://BUCKET/KEY, and the key.
func (ad *admin) openS3Object(url string, own backupDefaults) (*backupstore.S3, string, error) {
	bucket, key, err := backupstore.ParseS3(url)
	if err != nil {
		return nil, "", usagef("%w", err)
	}
	if key == "" || strings.HasSuffix(key, "/") {
		return nil, "", usagef("%s names no file: use s3://BUCKET/KEY, for example s3://%s/%smonday.backup", url, bucket, key)
	}
	store, err := ad.openS3("s3://"+bucket, own)
	return store, key, err
}

// backupToS3 streams a backup from the cluster to S3, and completes the object only after verifying it.
func (ad *admin) backupToS3(
	ctx context.Context, url string, own backupDefaults, keys backupstore.Recipients,
) (*verifiedBackup, error) {
	if ad.c.String(s3Flag("sse")) == "" && own.S3.SSE != "s3" && own.S3.SSE != "kms" {
		if err := own.refuseIfMentioned("sse"); err != nil {
			return nil, err
		}
	}
	store, key, err := ad.openS3Object(url, own)
	if err != nil {
		return nil, err
	}
	defer store.Close()
	upload, err := store.Create(ctx, key)
	if err != nil {
		return nil, err
	}
	defer upload.Abort()
	b, err := ad.fetchBackup(ctx, upload, keys)
	if err != nil {
		return nil, err
	}
	return b, upload.Commit()
}

// listBackups prints the backups in a directory or under an S3 prefix, oldest first.
func (ad *admin) listBackups(ctx context.Context, target string) error {
	if ad.c.Bool("check") {
		return usagef("--list and --check cannot be combined")
	}
	var store backupstore.Store = &backupstore.Dir{Path: target}
	if backupstore.IsS3(target) {
		s3, err := ad.openS3(target, ad.backupDefaults())
		if err != nil {
			return err
		}
		defer s3.Close()
		store = s3
	}
	files, err := store.List(ctx)
	if err != nil {
		return err
	}
	slices.SortFunc(files, func(a, b backupstore.File) int {
		return cmp.Or(a.Modified.Compare(b.Modified), strings.Compare(a.Name, b.Name))
	})
	list := client.List[json.RawMessage]{Items: []json.RawMessage{}}
	for _, f := range files {
		f.Name = strings.TrimRight(target, "/") + "/" + f.Name // as restore takes it
		item, err := json.Marshal(f)
		if err != nil {
			return fmt.Errorf("encode the list: %w", err)
		}
		list.Items = append(list.Items, item)
	}
	if ad.format == "table" {
		ad.format = "wide" // a shortened name is of no use
	}
	ad.columns = 0
	name := func(f backupstore.File) string { return f.Name }
	return printList(ad, list, name, []column[backupstore.File]{
		{title: "WRITTEN", cell: func(f backupstore.File) string { return f.Modified.Format(time.RFC3339) }},
		{title: "BYTES", cell: func(f backupstore.File) string { return fmt.Sprint(f.Bytes) }},
		{title: "BACKUP", cell: name},
	})
}
