package backupschedule

import (
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/backup/backupstore"
)

const (
	timeLayout  = "20060102T150405Z"
	emptyMarker = "-empty"
	// maxSkew is how far in the future a backup may be dated and still count. Without this limit, one backup
	// from a node with a wrong clock would suspend the schedule until that date.
	maxSkew = 5 * time.Minute
	// foreignUploadAge is the age at which an upload of another bootstrap counts as interrupted. That cluster's
	// backup.timeout is unknown.
	foreignUploadAge = 24 * time.Hour
)

// backup is a scheduled backup of this cluster.
type backup struct {
	backupstore.File
	bootstrap string
	began     time.Time
	empty     bool // the cluster had no data
}

func namePrefix(clusterID string) string { return "scheduled-" + url.QueryEscape(clusterID) + "-" }

// owner identifies the cluster that has written a backup.
type owner struct {
	cluster string
	// bootstrap is "" until an upgraded cluster has its bootstrap ID.
	bootstrap string
}

// fileName puts the bootstrap ID after the time, so that the names of one cluster ID sort by age.
func fileName(o owner, began time.Time, empty bool) string {
	name := namePrefix(o.cluster) + began.UTC().Format(timeLayout)
	if o.bootstrap != "" {
		name += "-" + o.bootstrap
	}
	if empty {
		name += emptyMarker
	}
	return name + backupstore.Suffix
}

// parseBackup reports whether fileName could have returned the name of a file for a cluster ID.
func parseBackup(f backupstore.File, clusterID string) (backup, bool) {
	name := strings.TrimSuffix(f.Name, backupstore.EncryptedSuffix)
	stamp := strings.TrimSuffix(strings.TrimPrefix(name, namePrefix(clusterID)), backupstore.Suffix)
	stamp, empty := strings.CutSuffix(stamp, emptyMarker)
	stamp, bootstrap, _ := strings.Cut(stamp, "-")
	began, err := time.Parse(timeLayout, stamp)
	return backup{File: f, bootstrap: bootstrap, began: began, empty: empty},
		err == nil && name == fileName(owner{clusterID, bootstrap}, began, empty)
}

// abandoned reports whether the node whose turn it is may delete an incomplete upload. Another bootstrap does
// not take turns with this one, and may still be writing.
func (o owner) abandoned(name string) bool {
	b, ok := parseBackup(backupstore.File{Name: name}, o.cluster)
	return ok && (b.bootstrap == o.bootstrap || time.Since(b.began) > foreignUploadAge)
}

// ownBackups returns the scheduled backups of a cluster, newest first, without those dated in the future.
func ownBackups(files []backupstore.File, o owner, now time.Time) []backup {
	var own []backup
	for _, f := range files {
		if b, ok := parseBackup(f, o.cluster); ok && b.bootstrap == o.bootstrap && !b.began.After(now.Add(maxSkew)) {
			own = append(own, b)
		}
	}
	slices.SortFunc(own, func(a, b backup) int { return b.began.Compare(a.began) })
	return own
}

// expired returns the backups that retention deletes after taken has succeeded. own is sorted newest first.
//
// Empty backups and others are counted separately, so that a cluster that was emptied by mistake keeps its
// backups with data.
func expired(own []backup, taken backup, keep int) []backup {
	if keep == 0 {
		return nil
	}
	var old []backup
	kept := 1 // taken, which the listing may not show yet
	for _, b := range own {
		switch {
		case !b.began.Before(taken.began), taken.empty && !b.empty:
		case kept >= keep:
			old = append(old, b)
		case b.empty == taken.empty:
			kept++
		}
	}
	return old
}
