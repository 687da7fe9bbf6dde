package compat

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// recording is a JSON response of a release, which the working tree must reproduce from the stored data.
type recording struct {
	path   string // below /api/v1
	has    string // part of the body that shows that the release stored the data
	ignore string // fields that have text for people, or describe the responding node
	body   []byte
}

// recordings has responses by kind of data.
type recordings map[string]*recording

// losses has the differences from a release by kind of data.
type losses map[string]string

func (l losses) check(kind string, err error) {
	if err != nil {
		l[kind] = err.Error()
	}
}

func (r *recording) record(ctx context.Context, n *node) (err error) {
	if r.body, err = n.fetch(ctx, "/api/v1"+r.path); err == nil && !bytes.Contains(r.body, []byte(r.has)) {
		return fmt.Errorf("the release's response to GET %s lacks %s: %s", r.path, r.has, r.body)
	}
	return err
}

func (r *recording) verify(ctx context.Context, n *node) error {
	body, err := n.fetch(ctx, "/api/v1"+r.path)
	if err != nil {
		return err
	}
	return r.compare(body)
}

// compare returns the first part of the recorded body that is missing from updated. Added fields and elements pass.
func (r *recording) compare(updated []byte) error {
	var before, after any
	if err := json.Unmarshal(r.body, &before); err != nil {
		return err
	}
	if err := json.Unmarshal(updated, &after); err != nil {
		return err
	}
	return r.compareValues("", before, after)
}

func (r *recording) compareValues(where string, old, updated any) error {
	switch old := old.(type) {
	case map[string]any:
		fields, _ := updated.(map[string]any)
		for _, name := range missing(slices.Sorted(maps.Keys(old)), strings.Fields(r.ignore)) {
			if err := r.compareValues(where+"."+name, old[name], fields[name]); err != nil {
				return err
			}
		}
	case []any:
		elements, _ := updated.([]any)
		return r.compareElements(where, old, elements)
	default:
		if old != updated {
			return fmt.Errorf("%s: changed from %v to %v", where, old, updated)
		}
	}
	return nil
}

// compareElements checks that updated has the elements of old in the same order.
func (r *recording) compareElements(where string, old, updated []any) error {
	for i, element := range old {
		at := fmt.Sprintf("%s[%d]", where, i)
		found := slices.IndexFunc(updated, func(v any) bool { return r.compareValues(at, element, v) == nil })
		switch {
		case len(updated) == 0:
			return fmt.Errorf("%s: removed", at)
		case found < 0:
			return r.compareValues(at, element, updated[0])
		}
		updated = updated[found+1:]
	}
	return nil
}

func TestRecordingDetectsBreaks(t *testing.T) {
	t.Parallel()
	r := recording{body: []byte(`{"jobs": [{"id": 1, "reason": "held"}, {"id": 2}]}`), ignore: "reason"}
	for updated, want := range map[string]string{
		`{"jobs": [{"id": 0}, {"id": 1, "added": true}, {"id": 2}]}`: "<nil>",
		`{"jobs": [{"id": 1}, {"id": 3}]}`:                           ".jobs[1].id: changed from 2 to 3",
		`{"jobs": [{"id": 1}, {}]}`:                                  ".jobs[1].id: changed from 2 to <nil>",
		`{"jobs": [{"id": 2}, {"id": 1}]}`:                           ".jobs[1]: removed",
		`{}`:                                                         ".jobs[0]: removed",
	} {
		if got := fmt.Sprint(r.compare([]byte(updated))); got != want {
			t.Errorf("%s: got %s, want %s", updated, got, want)
		}
	}
}
