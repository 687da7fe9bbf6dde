package pipeline

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// foreignKeys maps terms of other CI systems to narwhal's equivalents.
var foreignKeys = map[string]string{
	"environment": "env", "variables": "env", "run": "command", "script": "commands",
	"depends_on": "needs", "dependson": "needs", "runs-on": "labels", "tags": "labels",
	"packages": "dependencies", "cpus": "cpu", "mem": "memory", "ram": "memory",
	"cron": "schedule", "continue-on-error": "allow_failure", "ignore-errors": "allow_failure",
	"if": "when", "only": "when", "rules": "when", "strategy": "matrix", "pipeline": "steps", "workflow": "jobs",
	"timeout-minutes": "timeout", "restore-keys": "restore_keys", "interruptible": "concurrency",
	"pr": "pull_request", "merge_request": "pull_request", "workflow_dispatch": "manual", "paths": "path",
	"branches": "branch", "events": "event", "refs": "branch", "healthcheck": "ready",
	"working-directory": "workdir", "working_directory": "workdir", "working_dir": "workdir", "directory": "workdir",
	"pull_policy": "pull",
}

// unsupportedKeys maps keys of other CI systems that have no equivalent to advice on what to do instead.
var unsupportedKeys = map[string]string{
	"stages":        `narwhal has no stages; order jobs with "needs"`,
	"stage":         `narwhal has no stages; order jobs with "needs"`,
	"before_script": "put these commands in the first step",
	"after_script":  `put these commands in a last step with "when: always"`,
	"default":       "put the defaults for all jobs at the top level",
}

// unknownKey reports a key that is not valid in the section, with the most specific advice available.
func (r *reader) unknownKey(e entry, sec *section) {
	if r.tooManyErrors() {
		return
	}
	switch {
	case e.key == "on":
		r.errorf(e.at, `unknown key "on": use "when" (YAML 1.1 reads "on" as a boolean)`)
	case sec == jobSection && e.key == "name":
		r.errorf(e.at, `"name" is not allowed in a job; a job is named by its key under "jobs"`)
	case e.key == "environment" && e.value.Kind == yaml.ScalarNode:
		r.errorf(e.at, `"environment" is not allowed %s; set it in a job under "jobs", or use "env" for variables`, sec.where)
	case unsupportedKeys[e.key] != "":
		r.errorf(e.at, "unknown key %s: %s", quote(e.key), unsupportedKeys[e.key])
	case sec == topSection && looksLikeJob(e.value):
		r.errorf(e.at, `unknown key %s: if this is a job, move it under "jobs"`, quote(e.key))
	default:
		r.errorf(e.at, "%s", unknownKeyMessage(e.key, sec))
	}
}

// looksLikeJob reports whether n has a key that is typical of a job in narwhal or another CI system.
func looksLikeJob(n *yaml.Node) bool { return hasKey(n, "steps", "script", "runs-on") }

// hasOtherProgram reports whether a step has "uses" or "run", or else "script", which unknownKey has reported.
func (r *reader) hasOtherProgram(step *yaml.Node) bool {
	return slices.ContainsFunc([]string{"uses", "run", "script"}, func(key string) bool { return r.valueOf(step, key) != nil })
}

func hasKey(n *yaml.Node, keys ...string) bool {
	n = resolve(n)
	for i := 0; n.Kind == yaml.MappingNode && i+1 < len(n.Content); i += 2 {
		if slices.Contains(keys, n.Content[i].Value) {
			return true
		}
	}
	return false
}

func unknownKeyMessage(key string, sec *section) string {
	known := sec.keys()
	if s := suggest(key, known); s != "" {
		return fmt.Sprintf("unknown key %s: did you mean %q?", quote(key), s)
	}
	var places []string
	for _, sec := range sections {
		if sec.has(key) {
			places = append(places, sec.where)
		}
	}
	if len(places) > 0 {
		return fmt.Sprintf("unknown key %q %s (it is valid %s); valid keys here: %s",
			key, sec.where, strings.Join(places, " and "), strings.Join(known, ", "))
	}
	return fmt.Sprintf("unknown key %s; valid keys %s: %s", quote(key), sec.where, strings.Join(known, ", "))
}

// suggest returns the entry of known that word is probably a misspelling or a synonym of, or "".
func suggest(word string, known []string) string {
	if len(word) > 40 {
		return ""
	}
	word = strings.ToLower(word)
	if s := foreignKeys[word]; slices.Contains(known, s) {
		return s
	}
	best, bestDistance := "", 1+min(2, len(word)/3)
	normalized := normalizeKey(word)
	for _, k := range known {
		if normalized == normalizeKey(k) {
			return k
		}
		if diff := len(word) - len(k); diff > 8 || diff < -8 {
			continue
		}
		if d := editDistance(word, strings.ToLower(k)); d < bestDistance {
			best, bestDistance = k, d
		}
	}
	return best
}

// normalizeKey maps onNodeLoss, on-node-loss and on_node_loss to the same string.
func normalizeKey(s string) string { return separators.Replace(strings.ToLower(s)) }

var separators = strings.NewReplacer("-", "", "_", "", " ", "")

// editDistance returns the number of insertions, deletions, substitutions and adjacent transpositions that turn a
// into b.
func editDistance(a, b string) int {
	x, y := []rune(a), []rune(b)
	rows := make([][]int, len(x)+1)
	for i := range rows {
		rows[i] = make([]int, len(y)+1)
		rows[i][0] = i
	}
	for j := range y {
		rows[0][j+1] = j + 1
	}
	for i := range x {
		for j := range y {
			change := rows[i][j]
			if x[i] != y[j] {
				change++
			}
			d := min(change, rows[i][j+1]+1, rows[i+1][j]+1)
			if i > 0 && j > 0 && x[i] == y[j-1] && x[i-1] == y[j] {
				d = min(d, rows[i-1][j-1]+1)
			}
			rows[i+1][j+1] = d
		}
	}
	return rows[len(x)][len(y)]
}
