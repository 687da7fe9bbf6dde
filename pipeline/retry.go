package pipeline

import (
	"slices"

	"go.yaml.in/yaml/v3"
)

// retry reads a retry count or a retry policy. forJob is false for a step. A step is retried within its attempt, so
// it cannot be retried after node_lost or image_pull.
func (r *reader) retry(n *yaml.Node, forJob bool) *Retry {
	policy := &Retry{}
	if n.Kind != yaml.MappingNode {
		r.number(&policy.Max, n, "retry", 0, maxRetries)
		return policy
	}
	all, _ := r.fields(n, "retry", retrySection)
	if !hasEntry(all, "max") {
		r.errorf(n, `retry: missing required key "max"; set it to the number of retries`)
	}
	for _, e := range all {
		switch e.key {
		case "max":
			r.number(&policy.Max, e.value, "retry.max", 0, maxRetries)
		case "when":
			policy.When = r.classes(e.value, forJob)
		case "exit_codes":
			policy.ExitCodes = r.exitCodes(e.value)
		case "backoff":
			setParsed(r, &policy.Backoff, e, "retry.backoff", "a duration", durationUpTo(maxBackoff))
		}
	}
	if len(policy.ExitCodes) > 0 && len(policy.When) > 0 &&
		!slices.Contains(policy.When, ClassFailure) && !slices.Contains(policy.When, ClassAlways) {
		r.errorf(n, `retry: "exit_codes" applies only to the class "failure"; add it to "when"`)
	}
	if policy.Max > 1 && len(policy.When) == 1 && policy.When[0] == ClassNodeLost {
		r.warnf(n, `retry: a job is retried only once after node_lost, regardless of "max"; `+
			"a job that has lost two nodes is quarantined")
	}
	return policy
}

func (r *reader) classes(n *yaml.Node, forJob bool) []Class {
	var all []Class
	for _, s := range r.oneOrMore(n, "retry.when", maxNameLen, maxPaths) {
		c := Class(s.text)
		switch {
		case !slices.Contains(classes(), s.text):
			r.errorf(s.at, "retry.when: %s", invalidChoice(s.text, classes()))
		case !forJob && (c == ClassNodeLost || c == ClassImagePull):
			r.errorf(s.at,
				"retry.when: a step cannot be retried after %s, which ends the whole attempt; move this retry to the job", c)
		case !slices.Contains(all, c):
			all = append(all, c)
		}
	}
	return all
}

func (r *reader) exitCodes(n *yaml.Node) []int {
	items := []*yaml.Node{n}
	if n.Kind == yaml.SequenceNode {
		items, _ = r.items(n, "retry.exit_codes")
		if len(items) == 0 || len(items) > maxExitCodes {
			r.errorf(n, "retry.exit_codes: expected 1 to %d exit codes", maxExitCodes)
			return nil
		}
	}
	var all []int
	for _, item := range items {
		code := 0
		if r.number(&code, item, "retry.exit_codes", 1, 255) && !slices.Contains(all, code) {
			all = append(all, code)
		}
	}
	return all
}

// concurrency reads a group name, or a map with a group and its options.
func (r *reader) concurrency(n *yaml.Node) *Concurrency {
	c := &Concurrency{Limit: 1}
	if n.Kind != yaml.MappingNode {
		c.Group, _ = r.line(n, "concurrency", maxGroupName)
		return c
	}
	all, _ := r.fields(n, "concurrency", concurrencySection)
	if !hasEntry(all, "group") {
		r.errorf(n, `concurrency: missing required key "group"`)
	}
	for _, e := range all {
		switch e.key {
		case "group":
			c.Group, _ = r.line(e.value, "concurrency.group", maxGroupName)
		case "limit":
			r.number(&c.Limit, e.value, "concurrency.limit", 1, maxGroupLimit)
		case "cancel_in_progress":
			r.boolean(&c.CancelInProgress, e.value, "concurrency.cancel_in_progress")
		}
	}
	return c
}
