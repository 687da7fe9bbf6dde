package bundle

import (
	"context"
	"slices"
	"strings"
)

// maxTagArguments limits the tag names on git's command line.
const maxTagArguments = 100

type tag struct {
	name string // such as refs/tags/v1
	oid  string
}

// mergedTags returns the tags in a commit's history, newest first. To find out, git must walk back to the oldest tag,
// which is slow in a long history. It is therefore not asked about the tags whose object IDs are in reachable.
func (b *builder) mergedTags(ctx context.Context, sha string, reachable map[string]bool) ([]tag, error) {
	if len(reachable) == 0 {
		return b.listTags(ctx, "--merged="+sha, "refs/tags/")
	}
	all, err := b.listTags(ctx, "refs/tags/")
	if err != nil {
		return nil, err
	}
	var unknown []string
	for _, t := range all {
		if !reachable[t.oid] {
			unknown = append(unknown, t.name)
		}
	}
	switch {
	case len(unknown) == 0:
		return all, nil
	case len(unknown) > maxTagArguments:
		return b.mergedTags(ctx, sha, nil)
	}
	merged, err := b.listTags(ctx, append([]string{"--merged=" + sha}, unknown...)...)
	return slices.DeleteFunc(all, func(t tag) bool { return !reachable[t.oid] && !slices.Contains(merged, t) }), err
}

// listTags runs git for-each-ref with the given options and patterns.
func (b *builder) listTags(ctx context.Context, args ...string) (tags []tag, err error) {
	args = append([]string{"for-each-ref", "--sort=-creatordate", "--format=%(objectname) %(refname)"}, args...)
	text, err := b.git(ctx, b.readEnv(), args...)
	for line := range strings.SplitSeq(text, "\n") {
		if oid, name, found := strings.Cut(line, " "); found {
			tags = append(tags, tag{name, oid})
		}
	}
	return tags, err
}

// reachableTags returns the object IDs of the tags that earlier pushes found in the history of one of the ancestors.
func reachableTags(chains [][]Base, ancestors []string) map[string]bool {
	reachable := map[string]bool{}
	for _, base := range slices.Concat(chains...) {
		if slices.Contains(ancestors, base.Head) {
			for _, oid := range base.Tags {
				reachable[oid] = true
			}
		}
	}
	return reachable
}
