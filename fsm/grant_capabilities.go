package fsm

// This file decides which builds may use capabilities. Node.Allow decides where their jobs run.

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

// CapabilitiesSetting is the name of the setting that grants capabilities to repositories; see ParseGrants.
const CapabilitiesSetting = "capabilities"

const (
	noGrants        = "none"
	protectedSuffix = ":" + ProtectedRefs
)

// capabilityLimit applies to a grant with protectedSuffix. Only the cluster's admins grant capabilities.
var capabilityLimit = limit{Restriction: protectedOnly}

// ParseGrants validates the entries of CapabilitiesSetting, and returns the value to store. An entry is a capability,
// followed by ":protected" if only builds of protected refs get it. The single entry "none" grants nothing.
func ParseGrants(entries []string) (string, error) {
	if slices.Equal(entries, []string{noGrants}) {
		return noGrants, nil
	}
	seen := make(map[string]bool)
	for _, entry := range entries {
		name := strings.TrimSuffix(entry, protectedSuffix)
		switch _, err := pipeline.ParseCapability(name); {
		case name == noGrants:
			return "", errors.New("none cannot be combined with other entries")
		case strings.Contains(name, "="):
			return "", fmt.Errorf("%.80q: a grant has no path; list the paths with --allow on each node", entry)
		case strings.Contains(name, ":"):
			return "", fmt.Errorf("%.80q: the only valid suffix is %s", entry, protectedSuffix)
		case err != nil:
			return "", err
		case seen[name]:
			return "", fmt.Errorf("%s is listed twice", name)
		}
		seen[name] = true
	}
	return strings.Join(entries, ","), nil
}

// SupportsCapabilities reports whether the state version has Node.Allow and CapabilitiesSetting.
func (s *State) SupportsCapabilities() bool { return s.version >= stateversion.Outputs }

// grants returns the entries of the CapabilitiesSetting that applies to a repository.
func (p policy) grants(repo string) []string {
	return p.listSetting(repo, CapabilitiesSetting, noGrants)
}

// listSetting returns the entries of the setting that applies to a repository. The value none stands for no entries.
func (p policy) listSetting(repo, name, none string) []string {
	for _, scope := range SecretScopes(repo) {
		setting, ok := p.settings.Get(nameKey(scope, name))
		switch {
		case !ok:
		case setting.Value == none:
			return nil
		default:
			return strings.Split(setting.Value, ",")
		}
	}
	return nil
}

// capabilityRefusal returns the rule that withholds one of a job's capabilities, or "".
func (p policy) capabilityRefusal(b *Build, j *Job) string {
	refusal := p.whyNotGranted(b, j, j.Spec.Capabilities()...)
	if refusal == "" {
		return ""
	}
	return refusal + p.engineAdvice(b, j)
}

// whyNotGranted returns the rule that withholds one of the capabilities from a job, or "".
func (p policy) whyNotGranted(b *Build, j *Job, needs ...pipeline.Capability) string {
	if len(needs) == 0 {
		return ""
	}
	if p.trust(b) == TrustFork {
		return fmt.Sprintf("capability %s is not available to pull requests from forks", needs[0])
	}
	grants := p.grants(j.Repo)
	var missing []string
	for _, c := range needs {
		switch name := string(c); {
		case slices.Contains(grants, name):
		case !slices.Contains(grants, name+protectedSuffix):
			missing = append(missing, name)
		default:
			if reason := p.whyRefused(capabilityLimit, b); reason != "" {
				return "capability " + name + " " + reason
			}
		}
	}
	if len(missing) == 0 {
		return ""
	}
	return fmt.Sprintf("%s is not granted %s; an admin can run `narwhal config set %s %s --repo %s`", j.Repo,
		strings.Join(missing, ", "), CapabilitiesSetting, strings.Join(append(grants, missing...), ","), ShellQuote(j.Repo))
}

// restrictsCapabilities reports whether a repository has a grant for protected refs only.
func (p policy) restrictsCapabilities(repo string) bool {
	return slices.ContainsFunc(p.grants(repo), func(entry string) bool { return strings.HasSuffix(entry, protectedSuffix) })
}

// usesRestrictedCapability reports whether a job needs a capability that is granted for protected refs only.
func (p policy) usesRestrictedCapability(j *Job) bool {
	all := j.Spec.Capabilities()
	if g := j.Spec.Generate; g != nil { // the job controls the jobs that may use these
		for _, allowed := range pipeline.Allowlist(g.Allow).Permissions() {
			all = append(all, allowed.Capability)
		}
	}
	if j.Spec.Deferred != nil && j.Spec.Workflow == nil && j.Spec.RunsActions() { // its follow-up plan reads the actions
		all = append(all, pipeline.CapImageBuild)
	}
	if p.version >= stateversion.SafeDefaults && !j.IsTrigger() { // every job has it
		all = append(all, pipeline.CapEngine)
	}

	grants := p.grants(j.Repo)
	return slices.ContainsFunc(all, func(c pipeline.Capability) bool {
		return slices.Contains(grants, string(c)+protectedSuffix)
	})
}

// Allows reports whether the node's Allow has everything that a job needs.
func (n *Node) Allows(j *Job) bool { return len(n.Allow.Missing(j.Spec)) == 0 }

// AllowFlags returns the command-line flags for the entries, quoted for a shell.
func AllowFlags(entries pipeline.Allowlist) string {
	flags := make([]string, len(entries))
	for i, entry := range entries {
		if name, path, ok := strings.Cut(entry, "="); ok {
			entry = name + "=" + ShellQuote(path)
		}
		flags[i] = "--allow " + entry
	}
	return strings.Join(flags, " ")
}
