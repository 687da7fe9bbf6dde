package backup

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/storage"
	"github.com/codepr/narwhal/secret"
	"github.com/codepr/narwhal/snapshot"
)

// Report describes the contents of a backup. It is the JSON output of `narwhal snapshot inspect` and `verify`.
type Report struct {
	ClusterID    string    `json:"cluster_id"` // empty for a download from the API
	Generation   uint64    `json:"generation"`
	Index        uint64    `json:"index"`
	SavedAt      time.Time `json:"saved_at"`
	SavedBy      string    `json:"saved_by"`
	StateVersion uint      `json:"state_version"`
	Repositories int       `json:"repositories"`
	Builds       int       `json:"builds"` // including the archived ones, but not the lost ones
	Live         int       `json:"live"`
	Archived     int       `json:"archived_builds"`
	Nodes        int       `json:"nodes"`
	Secrets      int       `json:"secrets"`
	Schedules    int       `json:"schedules"`
	Hash         string    `json:"hash"`

	// Encrypted counts the secrets and all other encrypted values, such as forge tokens.
	Encrypted     int      `json:"encrypted_values"`
	Undecryptable []string `json:"undecryptable,omitempty"`

	LostBuilds int                    `json:"lost_builds,omitempty"` // archived builds that the backup lacks
	LostRanges []BuildRange           `json:"lost_ranges,omitempty"` // they can include builds that are not lost
	Files      *storage.BackupSummary `json:"files,omitempty"`

	stateTime time.Time
}

// BuildRange is an inclusive range of build numbers.
type BuildRange struct {
	First fsm.BuildID `json:"first"`
	Last  fsm.BuildID `json:"last"`
}

// Inspect reads a whole backup and stores nothing. If only archived builds prevent a restore, it returns the report and
// a *LostBuildsError.
func Inspect(header snapshot.Header, stream io.Reader) (Report, error) {
	state, rest, err := fsm.RestorePrefix(stream)
	if err != nil {
		return Report{}, err
	}
	var keys cluster.Keys
	if header.Keys != nil {
		if keys, err = cluster.UnmarshalKeys(header.Keys); err != nil {
			return Report{}, err
		}
	}
	report, err := newReport(header, state, keys)
	if err != nil {
		return Report{}, err
	}
	absent, err := absentSegments(state, history.VerifyBackup(rest, state))
	if err != nil {
		return Report{}, err
	}
	report.subtract(absent)
	if report.Files, err = storage.VerifyBackup(rest); err != nil {
		return Report{}, err
	}
	return report, checkAbsent(absent, report, 0)
}

// newReport describes a state as if the backup had all its segments. keys is zero if there are none.
func newReport(header snapshot.Header, state *fsm.State, keys cluster.Keys) (r Report, err error) {
	archived := state.Manifest().Builds()
	r = Report{
		ClusterID: header.ClusterID, Generation: header.Generation, Index: cmp.Or(header.Index, state.Index()),
		SavedAt: cmp.Or(header.SavedAt, state.Now()), SavedBy: header.SavedBy, StateVersion: state.Version(),
		Repositories: count(state.Repos()), Builds: state.BuildCount() + archived, Live: state.LiveBuilds(),
		Archived: archived, Nodes: countMembers(state), Secrets: count(state.Secrets()),
		Schedules: count(state.Schedules()), Encrypted: count(state.SealedValues()),
		Undecryptable: undecryptable(state, keys), stateTime: state.Now(),
	}
	r.Hash, err = state.Hash()
	return r, err
}

func countMembers(state *fsm.State) (members int) {
	for n := range state.Nodes() {
		if n.Worker == nil {
			members++
		}
	}
	return members
}

func count[T any](items iter.Seq[T]) (n int) {
	for range items {
		n++
	}
	return n
}

// undecryptable names the encrypted values of a state that keys do not decrypt.
func undecryptable(state *fsm.State, keys cluster.Keys) (names []string) {
	box, keyErr := secret.New(keys.APISecret)
	if keyErr == nil {
		keyErr = box.SetKeys(keys.APISecret, keys.OtherSecrets...)
	}
	for v := range state.SealedValues() {
		if keyErr == nil {
			if _, err := box.Open(v.Repo, v.SealedFor, v.Sealed); err == nil {
				continue
			}
		}
		name := fmt.Sprintf("%s %s", v.Kind, v.Name)
		if v.Repo != "" {
			name += " of " + v.Repo
		}
		names = append(names, name)
	}
	return names
}

// absentSegments returns the segments of a state that a backup lacks. readErr is the result of reading its history.
func absentSegments(state *fsm.State, readErr error) ([]*fsm.Segment, error) {
	omitted := &history.OmittedError{}
	if readErr != nil && !errors.As(readErr, &omitted) {
		return nil, readErr
	}
	lost := slices.DeleteFunc(slices.Clone(state.Manifest().Segments), func(s *fsm.Segment) bool { return !s.Lost })
	return append(lost, omitted.Segments...), nil
}

// subtract records that the builds of some segments are lost.
func (r *Report) subtract(absent []*fsm.Segment) {
	byFirst := func(a, b *fsm.Segment) int { return cmp.Compare(a.First, b.First) }
	for _, s := range slices.SortedFunc(slices.Values(absent), byFirst) {
		r.LostBuilds += s.Remaining()
		r.Builds -= s.Remaining()
		r.Archived -= s.Remaining()
		if last := len(r.LostRanges) - 1; last >= 0 && s.First <= r.LostRanges[last].Last+1 {
			r.LostRanges[last].Last = max(r.LostRanges[last].Last, s.Last)
		} else {
			r.LostRanges = append(r.LostRanges, BuildRange{s.First, s.Last})
		}
	}
}

// DescribeLostBuilds returns the number of lost builds and their ranges.
func (r Report) DescribeLostBuilds() string {
	var ranges []string
	for _, builds := range r.LostRanges {
		ranges = append(ranges, fmt.Sprintf("%d to %d", builds.First, builds.Last))
	}
	return fmt.Sprintf("%s (in the range %s)", display.Count(r.LostBuilds, "archived build"), abbreviate(ranges))
}

// DescribeUndecryptable lists the values that cannot be decrypted.
func (r Report) DescribeUndecryptable() string { return abbreviate(r.Undecryptable) }

func abbreviate(items []string) string {
	const shown = 8
	if len(items) <= shown {
		return strings.Join(items, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(items[:shown], ", "), len(items)-shown)
}

// Missing describes the builds and files that the backup lacks, or returns "". It ignores the lost builds if there are
// at most acceptLost. That is a number, so that a further loss is still reported.
func (r Report) Missing(acceptLost uint) string {
	var parts []string
	if uint(r.LostBuilds) > acceptLost {
		parts = append(parts, r.DescribeLostBuilds())
	}
	if r.Files != nil && r.Files.Unreachable > 0 {
		parts = append(parts, fmt.Sprintf("%d logs, artifact archives and uploads", r.Files.Unreachable))
	}
	return strings.Join(parts, " and ")
}
