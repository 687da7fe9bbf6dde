package nativecheckout

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// Staged describes a checkout that the node has staged.
type Staged struct {
	jobspec.Checkout
	Dir string `json:"dir"` // its name in the directory of the checkouts
	SHA string `json:"sha"`
	URL string `json:"url,omitempty"` // of its remote
	// Resolved is the full name of Ref on the remote. It is empty if the build's commit takes the place of Ref.
	Resolved string `json:"resolved,omitempty"`
	// Ignored is the ref's current commit, if the node has staged the build's commit instead.
	Ignored string `json:"ignored,omitempty"`
	// Error, if set, is the reason why the node could not create it.
	Error string `json:"error,omitempty"`
}

// CheckOut checks out the current commit of want.Ref in dir, or the build's commit if that is empty. It returns the commit
// and the full name of its ref.
type CheckOut func(want jobspec.Checkout, dir string) (sha, ref string, err error)

// Create creates the checkout below parent, and records its commit. own is the build's commit.
func (s *Staged) Create(parent, own string, rule jobspec.RefRule, checkOut CheckOut) error {
	if !s.OwnRef {
		rule = jobspec.RefRule{}
	}

	dir := filepath.Join(parent, s.Dir)
	if s.Ref != "" && !rule.Fixed {
		head, ref, err := checkOut(s.Checkout, dir)
		if err != nil || head == own || !rule.IgnoresHead() {
			s.SHA = head
			s.Resolved = ref
			return err
		}

		s.Ignored = head
		if err := os.RemoveAll(dir); err != nil {
			return err
		}
	}

	want := s.Checkout
	want.Ref = ""
	s.SHA = own
	_, _, err := checkOut(want, dir)
	return err
}

const listFile = "staged.json"

// WriteList records the checkouts that have been staged in dir.
func WriteList(dir string, list []Staged) error {
	data, err := json.Marshal(list)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, listFile), data, 0o644)
}

func readList(dir string) (list []Staged, err error) {
	data, err := os.ReadFile(filepath.Join(dir, listFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err == nil {
		err = json.Unmarshal(data, &list)
	}
	return list, err
}

// bestFit returns the index of the checkout for a source, or -1. One with all history serves any depth.
func bestFit(list []Staged, want source) int {
	best := -1
	for i, s := range list {
		hasCommit := s.Ref == "" && s.SHA == want.sha
		if want.Ref != "" {
			replacesOwnRef := s.OwnRef && s.Resolved == "" && s.Head == want.Head // under any of its names
			hasCommit = want.Ref == s.Ref || want.Ref == s.Resolved || want.OwnRef && replacesOwnRef
		}
		hasFiles := !s.Context && s.Submodules == want.Submodules && s.LFS == want.LFS && (!s.Flat || want.Flat)

		switch {
		case !hasCommit || !hasFiles:
		case s.Depth == want.Depth && s.Flat == want.Flat:
			return i
		case s.Depth == want.Depth || s.Depth == 0:
			best = i
		}
	}
	return best
}
