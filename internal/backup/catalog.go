package backup

import (
	"context"
	"slices"
	"time"

	"github.com/codepr/narwhal/internal/backup/destination"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

const (
	timeLayout = "20060102T150405Z"
	// markerSuffix names the text file that marks a scheduled backup as incomplete. The backup cannot have another
	// name instead: an object in a bucket is named before its content is known.
	markerSuffix    = ".missing"
	temporarySuffix = ".tmp"
)

// namePattern matches a scheduled backup, its marker and their temporary files. Other files are never read or deleted.
var namePattern = lazyregexp.New(
	`^narwhal-([0-9a-f]{32})-(\d{8}T\d{6}Z)\.snapshot(\.missing)?(\.[0-9a-f]+\.tmp)?$`)

func nameOf(clusterID string, at time.Time) string {
	return "narwhal-" + clusterID + "-" + at.UTC().Format(timeLayout) + ".snapshot"
}

// Entry is a scheduled backup in a destination.
type Entry struct {
	Name       string    `json:"name"`
	ClusterID  string    `json:"cluster_id"`
	SavedAt    time.Time `json:"saved_at"`
	Size       int64     `json:"size"` // bytes
	Incomplete bool      `json:"incomplete"`
}

// List returns the scheduled backups of all clusters in a destination, newest first.
func List(ctx context.Context, store destination.Store) ([]Entry, error) {
	files, err := store.List(ctx)
	entries, _ := catalog(files, "")
	return entries, err
}

// catalog returns a cluster's backups, newest first, and the files that its interrupted backups have left. An empty
// clusterID matches all clusters.
func catalog(files []destination.File, clusterID string) (entries []Entry, leftovers []string) {
	exists := make(map[string]bool)
	for _, f := range files {
		exists[f.Name] = true
	}
	for _, f := range files {
		match := namePattern.FindStringSubmatch(f.Name)
		if match == nil || clusterID != "" && match[1] != clusterID {
			continue
		}
		at, err := time.Parse(timeLayout, match[2])
		isMarker, isTemporary := match[3] != "", match[4] != ""
		switch {
		case err != nil:
		case isTemporary, isMarker && !exists[nameOf(match[1], at)]:
			leftovers = append(leftovers, f.Name)
		case !isMarker:
			entries = append(entries, Entry{f.Name, match[1], at, f.Size, exists[f.Name+markerSuffix]})
		}
	}
	slices.SortStableFunc(entries, func(a, b Entry) int { return b.SavedAt.Compare(a.SavedAt) })
	return entries, leftovers
}

// expired returns the backups to delete from older, which is ordered newest first, after latest has been verified.
// Incomplete backups have their own limit, so they never displace a complete one. lastGood always stays. So does a
// backup that is dated after latest, because one of the two clocks was wrong.
func expired(older []Entry, latest Entry, lastGood string, keep int) (names []string) {
	var complete, incomplete int
	for _, e := range append([]Entry{latest}, older...) {
		if e.SavedAt.After(latest.SavedAt) {
			continue
		}
		if (complete >= keep || e.Incomplete && incomplete >= keep) && e.Name != lastGood {
			names = append(names, e.Name)
		}
		if e.Incomplete {
			incomplete++
		} else {
			complete++
		}
	}
	return names
}
