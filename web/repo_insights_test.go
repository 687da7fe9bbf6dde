package web_test

import (
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
	"github.com/codepr/narwhal/pipeline"
)

func TestInsightsPages(t *testing.T) {
	w, admin := adminOnFollower(t)
	now := time.Now()
	w.Now = func() time.Time { return now }
	const tab = "/repos/acme/api?tab=insights"
	w.Build("test")
	wantText(t, "no result", admin.page(tab), []string{"No build of main has passed or failed yet"}, []string{"<table"})
	wantText(t, "a running build", admin.page("/builds/1?tab=overview"), nil, []string{"Critical path"})

	for _, status := range []fsm.Status{fsm.Passed, fsm.Failed, fsm.Passed} {
		id := buildWithJobs(w, pipeline.Job{Name: "lint"},
			pipeline.Job{Name: "test (<i>)", Of: "test"}, pipeline.Job{Name: "test (b)", Of: "test"})
		now = now.Add(30 * time.Second)
		for seq := range uint32(3) {
			w.Assign(apitest.Job(id, seq+1), "a")
		}
		for _, seq := range []uint32{1, 3} {
			now = now.Add(30 * time.Second)
			w.Finish(apitest.Job(id, seq), fsm.Outcome{Status: fsm.Passed})
		}
		now = now.Add(30 * time.Second)
		w.Finish(apitest.Job(id, 2), fsm.Outcome{Status: status})
	}
	wantText(t, "the tab", admin.page(tab), []string{
		"3 builds of main", "<strong>test</strong> delays builds the most", "<b>100%</b> <span>2 min 0 s</span><small>in 3 of 3",
		"<b>1 min 30 s</b><small>p95 1 min 30 s", "17%</b><small>1 of 6", "Failures in 1 of 3 periods", ">none<",
		`href="/repos/acme/api?tab=insights&amp;job=test"`, "Last 3 builds, oldest first: 66% passed",
	}, nil)
	wantText(t, "a matrix", admin.page(tab+"&job=test&branches=all"), []string{
		"test (&lt;i&gt;)", "test (b)", `href="/repos/acme/api?tab=insights&amp;branches=all">All jobs`,
	}, []string{"(<i>)", ">lint<", "builds of main"})
	wantText(t, "an unknown job", admin.page(tab+"&job=<i>"), []string{"No job named &lt;i&gt; ran"}, nil)
	for _, bad := range []string{"&builds=501", "&builds=x", "&branches=main"} {
		admin.get(tab + bad).Want(422)
	}
	wantText(t, "the critical path", admin.page("/builds/2?tab=overview"), []string{
		"one after another for 2 min 0 s", "<strong>test (&lt;i&gt;)</strong> took the longest",
		`class="queue" x="0.00%" width="25.00%"`, `class="run" x="25.00%" width="75.00%"`,
	}, nil)
}
