package checklist

// This file compares the required checks of the default branch with the statuses that a pull request would get.

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"
	"unicode"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/internal/origin"
)

const (
	actionsAppID = 15368 // GitHub Actions, on github.com
	anyApp       = -1
)

func (c *checker) checkBranchRules(ctx context.Context) {
	site := origin.SiteOf(c.state, c.head)
	if site.Kind != fsm.KindGitHub {
		return
	}

	target, required, err := c.readRequiredChecks(ctx)
	if err != nil {
		message := "the required checks are unknown: " + err.Error()
		c.add(item{kind: kindCheck, name: "rules of " + c.head.Branch(), message: message, isWarning: true})
		return
	}

	own := target.Connection.AppID
	reported := c.reportedChecks(target)
	writesCheckRuns := sync.OnceValue(func() bool { return c.writesCheckRuns(ctx, target, site.Path) })

	var bound []forge.RequiredCheck
	for _, check := range required {
		isForeign := check.AppID != 0 && check.AppID != own
		switch {
		case !reported[strings.ToLower(check.Name)]:
			c.add(c.unreportedItem(check, own))
		case strings.ContainsFunc(check.Name, needsCheckRun) && !writesCheckRuns():
			const message = "only a check run can have this name; connect a GitHub App with the permission Checks"
			c.add(item{kind: kindCheck, name: check.Name, message: message})
		case isForeign && check.Ruleset != 0:
			message := fmt.Sprintf("%s; change its source in the ruleset %s/%s/rules/%d",
				boundMessage(check), site.WebURL, site.Path, check.Ruleset)
			c.add(item{kind: kindCheck, name: check.Name, message: message})
		case isForeign:
			bound = append(bound, check)
		}
	}
	c.addBoundChecks(site, own, required, bound)
}

// readRequiredChecks uses the forge's credentials only for a repository that an admin has linked to them.
func (c *checker) readRequiredChecks(ctx context.Context) (*fsm.NotificationTarget, []forge.RequiredCheck, error) {
	repo, _ := c.state.Repo(c.head.Repo)
	target, path, connected := c.state.ConnectedForge(repo.CloneURL)
	if !connected || repo.Link == nil {
		return nil, nil, fmt.Errorf("run `narwhal forge connect`, and then `narwhal repo set %s --webhook`", repo.Name)
	}

	client, err := c.Forges.Client(c.state.ForgeCredentials(target))
	rules, ok := client.(forge.BranchRules)
	if !ok {
		return target, nil, err
	}

	required, err := rules.RequiredChecks(ctx, path, c.head.Branch())
	return target, required, err
}

// needsCheckRun reports whether package notice removes a character, such as an emoji, from the name of a commit status.
func needsCheckRun(r rune) bool {
	return r > 0xFFFF || unicode.In(r, unicode.Cf, unicode.Variation_Selector)
}

// writesCheckRuns is false if the connection is known to send only commit statuses.
func (c *checker) writesCheckRuns(ctx context.Context, target *fsm.NotificationTarget, path string) bool {
	client, _ := c.Forges.Client(c.state.ForgeCredentials(target)) // readRequiredChecks has used it
	app, ok := client.(forge.App)
	if !ok {
		return false
	}

	checks, err := app.Checks(ctx, path, c.head.SHA)
	return checks != nil || err != nil
}

// reportsOnPullRequest reports whether the build is of the head of a pull request to the default branch.
func (c *checker) reportsOnPullRequest(b *build) bool {
	if b.Commit.Event == fsm.EventPush {
		return b.Refs == ""
	}

	isClosed := b.Commit.Activity != nil && b.Commit.Activity.Closed
	return b.Commit.Base == c.head.Branch() && !b.Commit.InMergeQueue() && !isClosed
}

// reportedChecks returns the names of the statuses of a pull request, in lower case.
func (c *checker) reportedChecks(target *fsm.NotificationTarget) map[string]bool {
	names := make(map[string]bool)
	for _, b := range c.builds {
		if !c.reportsOnPullRequest(b) || len(b.plan.Jobs) == 0 {
			continue
		}

		b.evaluate(c.state)
		ofBuild := "narwhal/" + string(b.Commit.StatusEvent())
		names[ofBuild] = true
		for _, s := range b.state.JobStatuses(target, b.record) {
			if s.Workflow == "" {
				s.Name = ofBuild + "/" + s.Name
			}
			names[strings.ToLower(s.Name)] = true
		}
	}
	return names
}

// unreportedItem is only a warning if another source may report the check.
func (c *checker) unreportedItem(check forge.RequiredCheck, own int64) item {
	it := item{kind: kindCheck, name: check.Name, isWarning: true}
	it.message = "it is required, and no job here reports it for a pull request; keep it at " + appName(check.AppID) +
		", or remove it from the branch's rules"
	if own != 0 && check.AppID == own {
		it.isWarning = false
		it.message = "it is required from narwhal's App, and no job reports it for a pull request; " +
			"remove it from the branch's rules"
	}

	for _, j := range c.jobs() {
		if j.TitlePrefix != nil && strings.HasPrefix(check.Name, *j.TitlePrefix) && c.reportsOnPullRequest(j.build) {
			it.isWarning = true
			it.message = fmt.Sprintf("it is required, and the names of %s are known only in a build; "+
				"if it is one of them, its source must be narwhal", j.Spec.DeclaredName())
		}
	}
	return it
}

func appName(id int64) string {
	switch id {
	case 0:
		return "its current source"
	case actionsAppID:
		return "GitHub Actions"
	}
	return fmt.Sprint("the App ", id)
}

func boundMessage(check forge.RequiredCheck) string {
	return "it is bound to " + appName(check.AppID) + ", so narwhal's result does not allow a merge"
}

// addBoundChecks adds the checks of the branch's protection that narwhal reports and another App owns. One request
// replaces the whole list, so the last item has the command for all.
func (c *checker) addBoundChecks(site origin.Site, own int64, required, bound []forge.RequiredCheck) {
	type entry struct {
		Context string `json:"context"`
		AppID   int64  `json:"app_id"`
	}
	var entries []entry
	for _, check := range required {
		if slices.Contains(bound, check) {
			check.AppID = own
		}
		if check.Ruleset == 0 {
			entries = append(entries, entry{check.Name, cmp.Or(check.AppID, anyApp)})
		}
	}

	body, _ := json.Marshal(map[string][]entry{"checks": entries}) // it cannot fail
	input := shellCommand("printf", "%s", string(body))
	address := fmt.Sprintf("%s/repos/%s/branches/%s/protection/required_status_checks",
		strings.TrimSuffix(site.APIURL, "/"), site.Path, url.PathEscape(c.head.Branch()))

	effect := "; an admin at GitHub can bind all such checks to narwhal's App"
	if own == 0 {
		effect = "; an admin at GitHub can let all such checks accept any source"
	}
	for i, check := range bound {
		it := item{kind: kindCheck, name: check.Name, message: boundMessage(check)}
		if i == len(bound)-1 && input != "" {
			it.message += effect
			it.command = input + " | " + shellCommand("gh", "api", "--silent", "-X", "PATCH", address, "--input", "-")
		}
		c.add(it)
	}
}
