package forgetest

import (
	"fmt"
	"testing"
)

// realHook is a webhook in a response of a real forge.
type realHook struct {
	ID     int64
	Events []string
}

func (r *realForge) LimitWebhooksToPushes(t testing.TB, project string) {
	t.Helper()
	var hooks []realHook
	r.must(t, r.admin, "GET /repos/"+project+"/hooks", nil, &hooks)
	for _, h := range hooks {
		r.must(t, r.admin, fmt.Sprintf("PATCH /repos/%s/hooks/%d", project, h.ID),
			object{"events": []string{"push", "delete", "pull_request"}}, nil)
	}
}

func (r *realForge) WebhookEvents(t testing.TB, project string) (events []string) {
	t.Helper()
	var hooks []realHook
	r.must(t, r.admin, "GET /repos/"+project+"/hooks", nil, &hooks)
	for _, h := range hooks {
		events = append(events, h.Events...)
	}
	return events
}

func (r *realForge) AddLabel(t testing.TB, project string, u User, number int, label string) {
	t.Helper()
	var created struct{ ID int64 }
	r.must(t, tokenAuth(u), "POST /repos/"+project+"/labels", object{"name": label, "color": "#00aabb"}, &created)
	r.must(t, tokenAuth(u), fmt.Sprintf("POST /repos/%s/issues/%d/labels", project, number), object{"labels": []int64{created.ID}}, nil)
}

func (r *realForge) WriteComment(t testing.TB, project string, u User, number int, text string) {
	t.Helper()
	r.must(t, tokenAuth(u), fmt.Sprintf("POST /repos/%s/issues/%d/comments", project, number), object{"body": text}, nil)
}

func (r *realForge) PublishRelease(t testing.TB, project string, u User, tag string) {
	t.Helper()
	r.must(t, tokenAuth(u), "POST /repos/"+project+"/releases", object{"tag_name": tag, "name": tag}, nil)
}
