package fsm

// DeploymentPreview compares the commit of a job with what that job has deployed last.
type DeploymentPreview struct {
	Current *Deployment // nil if nothing is deployed
	// Older is true if the job's commit is older than that of Current.
	Older bool
	// Commits lists the commits that the job adds or, if Older is true, removes. More is true if there may be others.
	Commits []LoggedCommit
	More    bool
	// NeedsRollback is true if the environment refuses the job unless it is approved as a rollback.
	NeedsRollback bool
	// Warning is set if the job would replace a newer commit, and no rollback covers that.
	Warning string
}

// PreviewDeployment returns what would change if the job ran now. ok is false if the job deploys nothing.
func (s *State) PreviewDeployment(j *Job) (p DeploymentPreview, ok bool) {
	env, ok := s.Environment(j.Repo, j.Environment())
	b, found := s.Build(j.ID.Build)
	if !ok || !found || j.SkipsAllSteps() {
		return p, false
	}
	tx := begin(s, s.index)
	step := ""
	if a, _ := j.Current(); len(a.PendingApprovals()) > 0 {
		step = a.PendingApprovals()[0]
	}
	switch c, ok := tx.findStepConflict(j, step); {
	case !ok || step == "" && j.Status.Placed() && c.newer.Status == Running:
	case env.RequireRollback:
		p.NeedsRollback, p.Warning = true, c.String()
	default:
		p.Warning = c.warning(j.Repo)
	}
	d := env.deployedBy(b, j)
	p.Current = d
	if d == nil || d.SHA == b.Commit.SHA {
		return p, true
	}
	p.Older = b.olderThan(d, tx.pushesOf(&b.Commit))
	if p.Older {
		p.Commits, p.More = d.History.without(b.Commit.SHA, b.History)
	} else {
		p.Commits, p.More = b.History.without(d.SHA, d.History)
	}
	return p, true
}
