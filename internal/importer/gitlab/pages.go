package gitlab

import (
	"cmp"
	"slices"

	"github.com/codepr/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/internal/importer/source"
)

// pages converts a job that builds a site for GitLab Pages. As in GitLab, the job saves the site as an artifact, and
// a second job publishes it. Only that job is incomplete, because narwhal hosts no sites.
func (j *job) pages(f *source.Fields) {
	pages := f.Take("pages")
	if j.jobName != "pages" && pages.IsNull() || pages.Text() == "false" {
		return
	}
	dir := cmp.Or(append(j.paths(cmp.Or(f.Take("publish"), pages.Get("publish"))), "public")...)
	if j.out.Artifacts == nil {
		j.out.Artifacts = []draft.Artifact{{}}
	}
	if a := &j.out.Artifacts[0]; !slices.Contains(a.Paths, dir) {
		a.Paths = append(a.Paths, dir)
	}
	publish := j.pipeline.AddJob(j.out.Name+"-deploy", j.out.Pos)
	publish.Needs, publish.Clone = []draft.Need{{Job: j.out.Name}}, draft.Clone{Skip: true}
	publish.Problem(j.out.Pos, "narwhal does not publish GitLab Pages",
		"upload "+draft.Quote(dir.String())+" to a web server in a step of the job "+draft.Quote(publish.Name))
}
