package settings

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// The settings for the actions of workflows.
const (
	ActionHost       = "action-host"
	ActionMirrors    = "action-mirrors"
	AllowActions     = "allow-actions"
	ActionPins       = "action-pins"
	ArtifactActions  = "artifact-actions"
	ActionsNodeImage = "actions-node-image"
	InstallTools     = "install-tools"
)

const (
	actionSection = "Actions"

	autoHost     = "auto"
	noEntries    = "none"
	pinsRequired = "required"
)

// actionSettings that select the files of actions are Restricted: another host or a mirror changes which files an entry of
// allow-actions admits. Each has a default, so that CheckScopedUnset sees what an unset would change.
func actionSettings() []Definition {
	return []Definition{
		{
			Name: ActionHost, Kind: KindText, Scope: Anywhere, Default: autoHost, Restricted: true, check: checkActionHost,
			Label: "Host of actions", Section: actionSection, Example: "git.example.com",
			Summary: "Host of the actions that name none; auto is data.forgejo.org for .forgejo/workflows, and otherwise github.com",
		},
		{
			Name: ActionMirrors, Kind: KindList, Scope: Anywhere, Default: noEntries, None: noEntries, Restricted: true,
			Label: "Mirrors of actions", Section: actionSection, Example: "github.com=https://git.example.com",
			Summary: "Other URLs to fetch actions from, as HOST[/OWNER[/NAME]]=URL", check: listOf(checkActionMirror),
		},
		{
			Name: AllowActions, Kind: KindList, Scope: Anywhere, Default: "*", None: noEntries, Restricted: true,
			Label: "Allowed actions", Section: actionSection, Example: "actions/*", check: listOf(checkActionPattern),
			Summary: "Actions and reusable workflows of other repositories that workflows may use, as [HOST/]OWNER/NAME[@REF]",
		},
		{
			Name: ActionPins, Kind: KindChoice, Scope: Anywhere, Default: "optional", Restricted: true,
			Label: "Commit SHAs of actions", Section: actionSection,
			Options: []Option{{pinsRequired, "Required"}, {"optional", "Optional"}},
			Summary: "Whether workflows must name each action and reusable workflow by a full commit SHA",
		},
		{
			Name: ArtifactActions, Kind: KindList, Scope: Anywhere, Default: noEntries, None: noEntries,
			Label: "Actions with artifacts", Section: actionSection, Example: "acme/upload-report", check: listOf(checkActionRepo),
			Summary: "Further actions whose artifact client must run although the forge is not github.com, as OWNER/NAME",
		},
		{
			Name: ActionsNodeImage, Kind: KindText, Scope: ClusterOnly, Default: "node:24-bookworm-slim", check: pipeline.CheckImage,
			Label: "Image with node", Section: actionSection, Example: "registry.example.com/node:24",
			Summary: "Image from which the nodes copy the node that runs JavaScript actions",
		},
		{
			Name: InstallTools, Kind: KindBool, Scope: Anywhere, Default: "true",
			Label: "Install missing tools", Section: actionSection,
			Summary: "Install a tool of GitHub's runners from the image's distribution when a workflow calls it",
		},
	}
}

// Actions returns the rules for actions. It sets only the fields that the settings in this file define.
func (v Values) Actions() (s jobspec.ActionSettings) {
	if host, _ := v.Text(ActionHost); host != autoHost {
		s.Host = host
	}
	if mirrors, _ := v.List(ActionMirrors); !slices.Contains(mirrors, noEntries) {
		s.Mirrors = mirrors
	}
	if allowed, _ := v.List(AllowActions); !slices.Contains(allowed, "*") {
		s.Allow = allowed // the entry "none" matches nothing
	}
	if clients, _ := v.List(ArtifactActions); !slices.Contains(clients, noEntries) {
		s.ArtifactClients = clients
	}
	pins, _ := v.Text(ActionPins)
	s.RequirePins = pins == pinsRequired
	s.NodeImage, _ = v.Text(ActionsNodeImage)
	installs, _ := v.Bool(InstallTools)
	s.NoToolInstall = !installs
	return s
}

// listOf returns the check of a list that is "none", or has entries that pass check.
func listOf(check func(entry string) error) func(string) error {
	return func(value string) error {
		for _, entry := range splitList(value) {
			if err := check(entry); err != nil && value != noEntries {
				return err
			}
		}
		return nil
	}
}

func checkActionHost(value string) error {
	host := strings.TrimPrefix(strings.TrimPrefix(value, "https://"), "http://")
	if !forgeHost.MatchString(host) || strings.Contains(host, "/") {
		return fmt.Errorf("invalid host %.80q: use auto, or a host such as git.example.com or http://git.example.com:3000; "+
			"for a URL with a path, set %s", value, ActionMirrors)
	}
	return nil
}

// mirrorURL matches an absolute path, or a URL without credentials. ssh is excluded, because it would use the node's keys.
var mirrorURL = lazyregexp.New(`^((https?|git)://[^/@?#]+|file://|/)(/?[\w.~+-]+)*/?$`)

func checkActionMirror(entry string) error {
	prefix, url, _ := strings.Cut(entry, "=")
	if !forgeHost.MatchString(prefix) || strings.Count(prefix, "/") > 2 {
		return fmt.Errorf("invalid mirror of %.80q: use HOST[/OWNER[/NAME]]=URL, such as github.com=https://git.example.com", prefix)
	}
	if !mirrorURL.MatchString(url) { // the message omits the URL, which may have a password
		return fmt.Errorf("invalid mirror of %.80q: after \"=\", give a path or an https, http or git URL without credentials", prefix)
	}
	return nil
}

func checkActionPattern(entry string) error {
	name, _, _ := strings.Cut(entry, "@")
	parts := strings.Split(name, "/")
	_, err := path.Match(entry, "")
	if image, ok := strings.CutPrefix(entry, "docker://"); ok && image != "" && err == nil && !strings.Contains(image, "**") {
		return nil
	}
	if entry != "*" && (err != nil || len(parts) < 2 || len(parts) > 3 || slices.Contains(parts, "") ||
		strings.HasSuffix(entry, "@") || strings.Contains(name, "**")) {
		return fmt.Errorf("invalid pattern %.80q: use [HOST/]OWNER/NAME[@REF] or docker://IMAGE, in which * matches any "+
			"text without a slash", entry)
	}
	return nil
}

func checkActionRepo(name string) error {
	if uses, err := jobspec.ParseUses(name + "@v1"); err != nil || uses.Repo != name {
		return fmt.Errorf("%.100q is not the repository of an action: use OWNER/NAME", name)
	}
	return nil
}
