package forge

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/google/go-github/v94/github"
)

// BranchRules is a Client that can read the rules for merges. Only GitHub's clients implement it.
type BranchRules interface {
	// RequiredChecks returns the checks of a branch's protection and of its rulesets. It needs only read access.
	RequiredChecks(ctx context.Context, repo, branch string) ([]RequiredCheck, error)
}

var _ BranchRules = gitHubRepos{}

// RequiredCheck is a commit status or a check run that must pass before a merge.
type RequiredCheck struct {
	Name    string
	AppID   int64 // the App that must report it, or 0 if any source counts
	Ruleset int64 // the ID of its ruleset, or 0 for the branch's protection
}

func (g gitHubRepos) RequiredChecks(ctx context.Context, repo, branch string) (checks []RequiredCheck, err error) {
	err = g.call(ctx, repo, func(api *github.Client, owner, name string) error {
		protected, err := protectionChecks(ctx, api, owner, name, branch)
		if err != nil {
			return err
		}

		ruled, err := rulesetChecks(ctx, api, owner, name, branch)
		checks = append(protected, ruled...)
		return err
	})
	return checks, err
}

func protectionChecks(ctx context.Context, api *github.Client, owner, name, branch string) ([]RequiredCheck, error) {
	path := fmt.Sprintf("repos/%s/%s/branches/%s", owner, name, url.PathEscape(branch))
	request, err := api.NewRequest(ctx, http.MethodGet, path, nil)
	if err != nil {
		return nil, err
	}

	var found struct { // the library's type lacks the level
		Protection struct {
			Required struct {
				Level  string                        `json:"enforcement_level"`
				Checks []*github.RequiredStatusCheck `json:"checks"`
			} `json:"required_status_checks"`
		} `json:"protection"`
	}
	if _, err := api.Do(request, &found); err != nil || found.Protection.Required.Level == "off" {
		return nil, err
	}

	return convert(found.Protection.Required.Checks, func(c *github.RequiredStatusCheck) RequiredCheck {
		return RequiredCheck{Name: c.GetContext(), AppID: max(c.GetAppID(), 0)}
	}), nil
}

func rulesetChecks(ctx context.Context, api *github.Client, owner, name, branch string) ([]RequiredCheck, error) {
	pages, err := gitHubPages(func(page *github.ListOptions) ([]*github.BranchRules, *github.Response, error) {
		rules, resp, err := api.Repositories.ListRulesForBranch(ctx, owner, name, url.PathEscape(branch), page)
		return []*github.BranchRules{rules}, resp, err
	})

	// An old Enterprise Server has no rulesets, and neither has a private repository on the free plan.
	isFreePlan := StatusCode(err) == http.StatusForbidden && strings.Contains(err.Error(), "Upgrade to GitHub")
	if isFreePlan || StatusCode(err) == http.StatusNotFound {
		return nil, nil
	}

	var checks []RequiredCheck
	for _, rules := range pages {
		for _, rule := range rules.GetRequiredStatusChecks() {
			for _, c := range rule.Parameters.RequiredStatusChecks {
				checks = append(checks, RequiredCheck{c.GetContext(), max(c.GetIntegrationID(), 0), rule.RulesetID})
			}
		}
	}
	return checks, err
}
