package apiproxy

// This file lets a step name github.sha in a request to Gitea and Forgejo. For a pull request, that is a merge commit
// which those forges do not have. Their own CI uses the head of the pull request.

import (
	"net/http"
	"strings"
)

func (p *Proxy) lacksMerge() bool { return p.isGitea() && p.Merge != "" && p.Head != "" }

// mayNameMerge reports whether a script of github-script appears to need replaceMerge.
func (p *Proxy) mayNameMerge(env variables) bool {
	script := env["INPUT_SCRIPT"]
	return p.lacksMerge() && (strings.Contains(script, "context.sha") || strings.Contains(script, p.Merge))
}

// replaceMerge puts the head in place of the merge commit, in the URL of a request.
func (p *Proxy) replaceMerge(r *http.Request) {
	if !p.lacksMerge() {
		return
	}

	for _, part := range []*string{&r.URL.Path, &r.URL.RawPath, &r.URL.RawQuery} {
		*part = strings.ReplaceAll(*part, p.Merge, p.Head)
	}
}
