package sched

import (
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/link"
)

// includeRepos returns the repositories whose files the pipeline of a commit may include.
func includeRepos(s *fsm.State, c *fsm.Commit) (all []link.IncludeRepo) {
	for setting := range s.Settings() {
		if setting.Name != settings.AllowInclude {
			continue
		}
		r, ok := s.Repo(setting.Repo)
		if !ok || r.CloneURL == "" || r.AddedBy == "" { // otherwise a webhook could change the URL
			continue
		}
		values := settings.For(s, r.Name)
		patterns, _ := values.List(settings.AllowInclude)
		forks, _ := values.Bool(settings.AllowIncludeForks)
		if len(patterns) == 0 || !fsm.Covers(patterns, c.Repo) || c.Fork && !forks {
			continue
		}
		bundle, _ := values.Text(settings.CABundle)
		all = append(all, link.IncludeRepo{
			Name: r.Name, CloneURL: r.CloneURL, Access: s.CloneAccess(r.Name, r.CloneURL), CABundle: bundle,
		})
	}
	return all
}
