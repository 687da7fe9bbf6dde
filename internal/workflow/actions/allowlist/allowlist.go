// Package allowlist applies the settings allow-actions and action-pins, for plans and for `narwhal lint`.
//
// Invariant: it decides by names alone, and fetches nothing.
//
// Start reading at Check.
package allowlist

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// Check returns an error if the settings forbid a "uses" whose Server is set. server is the default one.
func Check(s *jobspec.ActionSettings, r jobspec.Uses, server string) error {
	matches := func(pattern string) bool { return allows(pattern, r, server) }
	if len(s.Allow) > 0 && !slices.ContainsFunc(s.Allow, matches) {
		return fmt.Errorf("the setting allow-actions does not include it; an admin of the cluster can add %s", Name(r))
	}
	if s.RequirePins && !IsFullSHA(r.Ref) {
		return fmt.Errorf("the setting action-pins requires a full commit SHA; replace %q with one", r.Ref)
	}
	return nil
}

// allows reports whether an entry of allow-actions matches a reference. It is "*", or [HOST/]OWNER/NAME[@REF].
func allows(pattern string, r jobspec.Uses, server string) bool {
	if pattern == "*" {
		return true
	}
	name, ref, hasRef := strings.Cut(pattern, "@")
	if strings.Count(name, "/") == 1 {
		name = Host(server) + "/" + name
	}
	nameOK, _ := path.Match(strings.ToLower(name), Name(r)) // a malformed pattern matches nothing
	refOK, _ := path.Match(ref, r.Ref)
	return nameOK && (!hasRef || ref == "*" || refOK)
}

// DefaultServer returns the server of a "uses" without one, in the workflow at the given path.
func DefaultServer(s *jobspec.ActionSettings, file string) string {
	switch {
	case strings.Contains(s.Host, "://"):
		return s.Host
	case s.Host != "":
		return "https://" + s.Host
	case strings.HasPrefix(file, ".forgejo/"):
		return "https://data.forgejo.org"
	}
	return "https://github.com"
}

// CheckImage returns an error if the settings forbid the image of a step.
func CheckImage(s *jobspec.ActionSettings, image string) error {
	if len(s.Allow) > 0 && !slices.ContainsFunc(s.Allow, func(pattern string) bool { return allowsImage(pattern, image) }) {
		return fmt.Errorf("the setting allow-actions does not include it; an admin of the cluster can add %s%s", workflow.DockerScheme, image)
	}
	if s.RequirePins && !strings.Contains(image, "@sha256:") {
		return errors.New("the setting action-pins requires a digest; add @sha256:DIGEST to the image")
	}
	return nil
}

// allowsImage reports whether an entry of allow-actions matches an image. One without a tag or a digest matches all.
func allowsImage(pattern, image string) bool {
	pattern, ok := strings.CutPrefix(pattern, workflow.DockerScheme)
	name, _, _ := strings.Cut(image, "@")
	tag, _, _ := strings.Cut(path.Base(name), ":")
	repository := strings.TrimSuffix(name, path.Base(name)) + tag
	return ok && slices.ContainsFunc([]string{image, name, repository}, func(text string) bool {
		matches, _ := path.Match(pattern, text) // a malformed pattern matches nothing
		return matches
	})
}

// Host returns a server's URL in lower case, without its scheme.
func Host(server string) string {
	_, host, _ := strings.Cut(server, "://")
	return strings.ToLower(host)
}

// Name returns the host and the repository of a "uses" in lower case.
func Name(r jobspec.Uses) string { return Host(r.Server) + "/" + strings.ToLower(r.Repo) }

var fullSHA = lazyregexp.New(`^(?i:[0-9a-f]{40}|[0-9a-f]{64})$`)

// IsFullSHA reports whether a ref pins a commit.
func IsFullSHA(ref string) bool { return fullSHA.MatchString(ref) }
