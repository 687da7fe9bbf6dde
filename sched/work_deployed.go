package sched

import "github.com/codepr/narwhal/fsm"

// deployedCommits returns link.Work.Deployed for the plan of a repository's build.
func deployedCommits(s *fsm.State, repo string) map[string]string {
	r, ok := s.Repo(repo)
	if !ok {
		return nil
	}
	deployed := make(map[string]string)
	for _, env := range r.Environments {
		deployed[env.Name] = ""
		if env.Current != nil {
			deployed[env.Name] = env.Current.SHA
		}
		for _, d := range env.Jobs {
			deployed[env.Name+"\n"+d.JobName] = d.SHA
		}
	}
	return nilIfEmpty(deployed)
}

// baseDeployments returns link.Work.BaseDeployed.
func baseDeployments(s *fsm.State, c *fsm.Commit) map[string]string {
	r, ok := s.Repo(c.Repo)
	base := s.DefaultRef(c.Repo)
	if !ok || c.Event != fsm.EventPush || c.Ref == base {
		return nil
	}

	deployed := make(map[string]string)
	for _, env := range r.Environments {
		for _, d := range env.Jobs {
			if d.Ref == base {
				deployed[env.Name+"\n"+d.JobName] = d.SHA
			}
		}
	}
	return nilIfEmpty(deployed)
}
