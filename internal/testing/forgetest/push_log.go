package forgetest

// This file serves the activity logs, which name the user of each push.

import (
	"fmt"
	"net/http"
	"slices"
)

type loggedPush struct{ project, branch, sha, login string }

// LogPush adds a push to the activity log of a project. It sends no webhook, and changes no ref.
func (f *Forge) LogPush(project, branch, sha, login string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.pushLog = append(f.pushLog, loggedPush{project, branch, sha, login})
}

// FailPushLog makes the requests for activity logs fail with an HTTP status. 0 restores normal operation.
func (f *Forge) FailPushLog(code int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.pushLogFailure = code
}

func (c *call) listPushes() {
	if c.pushLogFailure != 0 {
		c.fail(c.pushLogFailure, http.StatusText(c.pushLogFailure))
		return
	}

	var all []object
	for _, p := range slices.Backward(c.pushLog) {
		ref := "refs/heads/" + p.branch
		user := c.userObject(p.login)

		switch filter := c.r.URL.Query().Get("ref"); {
		case p.project != c.project:
		case c.Kind == "gitlab":
			data := object{"ref_type": "branch", "ref": p.branch, "commit_to": p.sha}
			all = append(all, object{"action_name": "pushed to", "author_username": p.login, "push_data": data})
		case c.Kind == "gitea":
			content := fmt.Sprintf(`{"HeadCommit":{"Sha1":%q}}`, p.sha)
			all = append(all, object{"op_type": "commit_repo", "act_user": user, "ref_name": ref, "content": content})
		case filter == "", filter == ref, filter == p.branch:
			all = append(all, object{"activity_type": "push", "actor": user, "ref": ref, "after": p.sha})
		}
	}
	c.send(http.StatusOK, c.page(all))
}
