package forgetest

// This file has GitHub's required checks. They apply to the branch main.

import (
	"fmt"
	"net/http"
	"slices"
)

// ActionsAppID is the ID of the App that reports the checks of GitHub Actions.
const ActionsAppID = 15368

// RequiredCheck is a check that must pass before a merge.
type RequiredCheck struct {
	Name    string
	AppID   int64 // the App that must report it, or 0 if any source counts
	Ruleset int64 // the ID of its ruleset, or 0 for the branch's protection
}

// RequireChecks replaces the required checks of a project on GitHub.
func (f *Forge) RequireChecks(project string, checks ...RequiredCheck) {
	f.mu.Lock()
	defer f.mu.Unlock()

	if f.requiredChecks == nil {
		f.requiredChecks = make(map[string][]RequiredCheck)
	}
	f.requiredChecks[project] = slices.Clone(checks)
}

// RequiredChecks returns the required checks of a project.
func (f *Forge) RequiredChecks(project string) []RequiredCheck {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.requiredChecks[project])
}

// checksOfBranch returns the checks of the request's branch: those of its rulesets, or those of its protection.
func (c *call) checksOfBranch(inRulesets bool) []RequiredCheck {
	return slices.DeleteFunc(slices.Clone(c.requiredChecks[c.project]), func(check RequiredCheck) bool {
		return c.r.PathValue("branch") != "main" || inRulesets == (check.Ruleset == 0)
	})
}

func (c *call) requiredChecksObject() object {
	level, names, checks := "off", []string{}, []object{}
	for _, check := range c.checksOfBranch(false) {
		entry := object{"context": check.Name, "app_id": nil}
		if check.AppID != 0 {
			entry["app_id"] = check.AppID
		}

		level = "everyone"
		names = append(names, check.Name)
		checks = append(checks, entry)
	}
	return object{"enforcement_level": level, "contexts": names, "checks": checks}
}

func (c *call) listBranchRules() {
	var rules []object
	for _, check := range c.checksOfBranch(true) {
		entry := object{"context": check.Name}
		if check.AppID != 0 {
			entry["integration_id"] = check.AppID
		}

		rules = append(rules, object{
			"type": "required_status_checks", "ruleset_id": check.Ruleset,
			"ruleset_source_type": "Repository", "ruleset_source": c.project,
			"parameters": object{"strict_required_status_checks_policy": false, "required_status_checks": []object{entry}},
		})
	}
	c.send(http.StatusOK, c.page(rules))
}

// updateRequiredChecks replaces the checks of the protection. One without app_id is bound to the App that has last
// reported it.
func (c *call) updateRequiredChecks() {
	var in struct {
		Checks []struct {
			Context string
			AppID   *int64 `json:"app_id"`
		}
	}
	switch {
	case c.user.Permissions != nil && c.user.Permissions["administration"] != "write":
		c.fail(http.StatusForbidden, "Resource not accessible by integration")
		return
	case len(c.checksOfBranch(false)) == 0:
		c.fail(http.StatusNotFound, "Required status checks not enabled")
		return
	case !c.decode(&in):
		return
	}

	var checks []RequiredCheck
	for _, given := range in.Checks {
		check := RequiredCheck{Name: given.Context}
		if given.AppID != nil {
			check.AppID = max(*given.AppID, 0)
		} else if results := c.resultsOf(c.project, "", check.Name); len(results) > 0 {
			check.AppID = results[0].appID
		}
		checks = append(checks, check)
	}

	c.requiredChecks[c.project] = append(checks, c.checksOfBranch(true)...)
	c.send(http.StatusOK, c.requiredChecksObject())
}

// checkResult is a check run or a commit status.
type checkResult struct {
	appID  int64
	passed bool
}

// resultsOf returns the latest check run and the latest status with a name. An empty sha matches every commit.
func (f *Forge) resultsOf(project, sha, name string) (results []checkResult) {
	for _, run := range slices.Backward(f.checkRuns) {
		if run.Project == project && run.Name == name && (sha == "" || run.SHA == sha) {
			passed := slices.Contains([]string{"success", "neutral", "skipped"}, run.Conclusion)
			results = append(results, checkResult{f.App.ID, passed})
			break
		}
	}

	for _, s := range slices.Backward(f.statuses) {
		if s.Project == project && s.Context == name && (sha == "" || s.SHA == sha) {
			return append(results, checkResult{s.appID, s.State == "success"})
		}
	}
	return results
}

// MergeRefusal returns the reason why GitHub would not merge a commit into main, or nil. It wraps ErrStatusRequired.
func (f *Forge) MergeRefusal(project, sha string) error {
	f.mu.Lock()
	defer f.mu.Unlock()

	for _, check := range f.requiredChecks[project] {
		isExpected := func(r checkResult) bool { return check.AppID == 0 || r.appID == check.AppID }

		switch results := f.resultsOf(project, sha, check.Name); {
		case len(results) == 0:
			return fmt.Errorf("%w: %q is expected", ErrStatusRequired, check.Name)
		case !slices.ContainsFunc(results, isExpected):
			return fmt.Errorf("%w: %q was not set by the expected GitHub App", ErrStatusRequired, check.Name)
		case slices.ContainsFunc(results, func(r checkResult) bool { return !r.passed }):
			return fmt.Errorf("%w: %q has not passed", ErrStatusRequired, check.Name)
		}
	}
	return nil
}
