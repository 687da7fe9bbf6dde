package pipeline

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	docker "github.com/distribution/reference"
	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

const maxTagLen = 128 // a limit of the OCI distribution specification

// imageTags reads the names of a built image. A name whose tag has a reference with an empty value is omitted, so that
// one list suits builds with and without a git tag. See ImageBuild.OmittedTags for partlyEmpty.
//
// If that leaves no name, those with a complete tag are kept, such as 1.0${SUFFIX}.
func (r *reader) imageTags(n *yaml.Node, push bool) (names, partlyEmpty []string) {
	items, omitted := r.oneOrMore(n, "build.tags", maxImageLen, maxTags), 0
	var complete, incomplete []string
	for _, item := range items {
		name, err := taggedName(item.text, hasRefs(resolve(item.at).Value))
		switch {
		case errors.Is(err, errEmptyTag):
			omitted++
		case r.tagHasEmptyRef(item):
			omitted++
			partlyEmpty = append(partlyEmpty, resolve(item.at).Value)
			if err != nil || !hasCompleteTag(item.text) {
				incomplete = append(incomplete, resolve(item.at).Value)
			} else if !slices.Contains(complete, name) {
				complete = append(complete, name)
			}
		case err != nil:
			r.errorf(item.at, "build.tags: %v", err)
		case !slices.Contains(names, name):
			names = append(names, name)
		}
	}

	if len(names) == 0 && len(complete) > 0 {
		return complete, incomplete
	}

	// During Read, the entries whose references have no value yet are not among the items.
	if push && omitted > 0 && omitted == max(len(n.Content), 1) {
		r.errorf(n, "build.tags: nothing to push, because the tag of %s has an empty value in this build; "+
			`add a condition such as "when: {event: tag}", or a tag with ${NARWHAL_COMMIT}`, quote(resolve(items[0].at).Value))
	}
	return names, partlyEmpty
}

// tagHasEmptyRef reports whether a reference in the tag of an expanded name is empty. Matrix values do not count: the
// file lists them, so an empty one is intended, as for an optional suffix.
func (r *reader) tagHasEmptyRef(name posString) bool {
	repository, _, hasTag := splitTag(name.text)
	segments, _ := splitRefs(resolve(name.at).Value) // expanding it has succeeded
	var offset int
	for _, seg := range segments {
		text, known := seg.text, true
		if seg.ref {
			text, known, _ = r.lookup(r.scope, nil, seg.text)
		}
		if known && text == "" && hasTag && offset > len(repository) && !strings.HasPrefix(seg.text, "matrix.") {
			return true
		}
		offset += len(text)
	}
	return false
}

// missingPart matches a tag with a separator that separates nothing, or with a "v" that no version follows.
var missingPart = lazyregexp.New(`(^v?|[-_.])([-_.]|$)`)

func hasCompleteTag(name string) bool {
	_, tag, _ := splitTag(name)
	return !missingPart.MatchString(tag)
}

var errEmptyTag = errors.New("the tag is empty")

// taggedName returns an image name with an explicit tag. If the text was expanded from references, which may hold the
// name of a branch or a repository, it is first made valid.
func taggedName(text string, expanded bool) (string, error) {
	repository, tag, hasTag := splitTag(text)
	switch {
	case !hasTag:
		tag = "latest"
	case expanded && tag == "":
		return "", errEmptyTag
	case expanded:
		tag = sanitizeTag(tag)
	}
	if expanded {
		repository = strings.ToLower(repository)
	}
	if strings.Contains(repository+tag, "@") {
		return "", fmt.Errorf("%s has a digest; write NAME:TAG", quote(text))
	}
	if _, err := docker.ParseNormalizedNamed(repository + ":" + tag); err != nil {
		return "", fmt.Errorf("%s is not a valid image name; write a lower-case name and a tag of letters, digits and _ . -, "+
			"as in registry.example/api:1.0", quote(text))
	}
	return repository + ":" + tag, nil
}

// splitTag splits an image name at the first colon that does not start a port. The tag may contain slashes.
func splitTag(text string) (repository, tag string, hasTag bool) {
	start := 0
	if host, _, hasPath := strings.Cut(text, "/"); hasPath && isDigits(host[strings.LastIndexByte(host, ':')+1:]) {
		start = len(host)
	}
	rest, tag, hasTag := strings.Cut(text[start:], ":")
	return text[:start] + rest, tag, hasTag
}

// sanitizeTag replaces the characters that a tag cannot have, and shortens it to the maximum length.
func sanitizeTag(text string) string {
	tag := strings.Map(func(c rune) rune {
		if c < 0x80 && inSet(byte(c), "a0_.-") {
			return c
		}
		return '-'
	}, text)
	if !inSet(tag[0], "a0_") {
		tag = "_" + tag[1:]
	}
	return tag[:min(len(tag), maxTagLen)]
}
