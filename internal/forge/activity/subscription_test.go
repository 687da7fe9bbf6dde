package activity

import (
	"fmt"
	"testing"
)

func TestPrefixesMatchWhatThePatternsDo(t *testing.T) {
	for pattern, names := range map[string][]string{
		"CI": {"CI"}, "C++": {"C++", "CCC"}, "tests?": {"test", "tests"}, "ä?b": {"b", "äxb"}, "a/**": {"a", "a/b/c"},
		"!main": {"dev"}, "v[0-9]": {"v1"}, "${NARWHAL_DEFAULT_BRANCH}": {"main"},
	} {
		for _, name := range names {
			if entries := Prefixes([]string{pattern}); !matches(entries, name) {
				t.Errorf("%s became %q, which does not match %s", pattern, entries, name)
			}
		}
	}
	if matches(Prefixes([]string{"CI", "/deploy*"}), "CI nightly") {
		t.Error("a name matches as a prefix")
	}
}

func TestManySubscriptionsAreWidened(t *testing.T) {
	var all Subscriptions
	for i := range 1000 {
		all = all.With(Subscription{Event: Issues, Actions: []string{Labeled}, Subjects: []string{fmt.Sprint("label ", i)}})
	}
	if len(all) > 200 || !all.Match(Issues, Labeled, []string{"label 0"}, "") || all.Match(Issues, Closed, nil, "") {
		t.Errorf("got %d subscriptions, starting with %+v", len(all), all[0])
	}
}
