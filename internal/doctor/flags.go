package doctor

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/settings"
)

// Flag is the value of a node's flag that should be the same on all nodes.
type Flag struct {
	Name   string // without the dashes
	Value  string // shown to users; empty if the flag is not set
	Secret string // compared, but never shown or sent
}

// flagValue is a Flag as it is sent to another node.
type flagValue struct {
	Name   string `json:"name"`
	Value  string `json:"value"`
	Digest string `json:"digest,omitempty"` // HMAC of Flag.Secret
}

func (f Flag) value(key string) flagValue {
	v := flagValue{Name: f.Name, Value: f.Value}
	if f.Secret != "" {
		mac := hmac.New(sha256.New, []byte(key))
		mac.Write([]byte(f.Name + "\x00" + f.Secret))
		v.Digest = fmt.Sprintf("%x", mac.Sum(nil))
	}
	return v
}

// flagDifferences returns the flags that have more than one value, ordered by name. A node that does not report a
// flag, as a witness does for the flags of jobs, is ignored for that flag.
func flagDifferences(reports []nodeReport, s *fsm.State) (differences []api.FlagDifference) {
	nodes := make(map[flagValue][]string)
	values := make(map[string][]flagValue) // by flag, in the order of their first node
	for _, r := range reports {
		for _, v := range r.Flags {
			if nodes[v] == nil {
				values[v.Name] = append(values[v.Name], v)
			}
			nodes[v] = append(nodes[v], r.name())
		}
	}
	for name, distinct := range values {
		if len(distinct) < 2 {
			continue
		}
		diff := describeDifference(distinct, nodes)
		if setting, found := settings.Lookup(name); found && setting.Flag {
			if _, overridden := s.Setting("", name); overridden {
				continue
			}
			diff.Setting, diff.Fix = name, "set it for all nodes with `narwhal config set "+name+"`"
		}
		differences = append(differences, diff)
	}
	slices.SortFunc(differences, func(a, b api.FlagDifference) int { return strings.Compare(a.Flag, b.Flag) })
	return differences
}

func describeDifference(distinct []flagValue, nodes map[flagValue][]string) api.FlagDifference {
	diff := api.FlagDifference{Flag: "--" + distinct[0].Name, Fix: "restart the nodes with the same value"}
	variants, numbered := make(map[string]int), make(map[string]int)
	for _, v := range distinct {
		variants[v.Value]++
	}
	var parts []string
	for _, v := range distinct {
		text := cmp.Or(v.Value, "not set")
		if variants[v.Value] > 1 { // only the secrets differ
			numbered[v.Value]++
			text += fmt.Sprintf(" (secret %d)", numbered[v.Value])
		}
		diff.Values = append(diff.Values, api.FlagValue{Value: text, Nodes: nodes[v]})
		parts = append(parts, text+" on "+strings.Join(nodes[v], ", "))
	}
	diff.Message = diff.Flag + " differs: " + strings.Join(parts, "; ")
	return diff
}

// checkUniformity reports differences in versions and flags.
func checkUniformity(status api.Status, reports []nodeReport, s *fsm.State) (findings []api.Finding) {
	if status.Mixed != "" {
		findings = append(findings, warning("versions", "upgrade the remaining nodes, one at a time", "%s", status.Mixed))
	}
	differences := flagDifferences(reports, s)
	for _, diff := range differences {
		findings = append(findings, warning("flags", diff.Fix, "%s", diff.Message))
	}
	if responded := responding(reports); len(differences) == 0 && len(responded) > 1 {
		findings = append(findings, ok("flags", "%d nodes have the same policy flags", len(responded)))
	}
	return findings
}

func responding(reports []nodeReport) []nodeReport {
	return slices.DeleteFunc(slices.Clone(reports), func(r nodeReport) bool { return r.err != nil })
}
